package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// This file contains the episodes in which clients shut down, are killed or are partitioned.

// contenders returns, in random order, the clients that acquire long locks. If the plan has no long locks, it returns
// all clients.
func (d *draft) contenders() []int {
	first := 0
	if d.LongTTL > 0 {
		first = fault.ShortClients
	}
	clients := d.Order(d.Clients - first)
	for i := range clients {
		clients[i] += first
	}
	return clients
}

// closeLockers closes the Lockers of two clients one after the other, and then continues with closeAllLockers.
func (d *draft) closeLockers(at time.Duration) (ends time.Duration) {
	for _, client := range d.contenders()[:2] {
		at += d.Upto(d.TTL / 4)
		d.addFaults(fault.Fault{At: at, Kind: fault.CloseClient, Client: client})
	}
	return d.closeAllLockers(at + d.TTL/4)
}

// closeAllLockers closes up to eight Lockers within a few round trips, as at the end of a deployment. This makes
// holders hand their locks off to waiters that are closing.
func (d *draft) closeAllLockers(at time.Duration) (ends time.Duration) {
	clients := d.contenders()
	for _, client := range clients[:min(len(clients), 8)] {
		at += 1 + d.Upto(min(d.TTL, 4*time.Second)/1000)
		d.addFaults(fault.Fault{At: at, Kind: fault.CloseClient, Client: client})
	}
	return at
}

// maybeDelayUnlocks varies the CloseClient faults of half of the plans. Each fault then calls Close or Shutdown, and its
// holders unlock immediately, within the wait, after it, or never. The other plans keep their prompt releases, which
// race with the waiters that are closing.
func (d *draft) maybeDelayUnlocks() {
	// A separate generator keeps the rest of a seed's plan independent of this choice.
	dice := fault.NewDice(d.Seed, 43)
	if dice.OneIn(2) {
		return
	}
	for i := range d.Faults {
		f := &d.Faults[i]
		if f.Kind != fault.CloseClient {
			continue
		}
		if dice.OneIn(3) {
			f.Deadline = dice.Between(minUnlockWait/2, 2*minUnlockWait)
		}
		wait := unlockWait(*f)
		f.By = fault.Pick(dice, 0, dice.Between(wait/100, wait), wait+dice.Upto(d.TTL), time.Hour)
		// Only another client can show that a lock was freed under its holder.
		d.Duration = max(d.Duration, f.At+min(f.By, wait+d.TTL))
	}
}

// loseClients kills one client, and partitions two others from all nodes while their connections stay open. One
// of the two is killed before its partition ends. The other is either closed during its partition or keeps running.
func (d *draft) loseClients(at time.Duration) (ends time.Duration) {
	clients := d.contenders()
	all := fault.Sorted(d.Order(d.Nodes))
	dying := fault.Fault{At: at, For: d.TTL, Kind: fault.Part, Client: clients[0], Nodes: all}
	// The other faults wait until the lock has been handed off to the first client. An earlier fault could affect the
	// holder and prevent the handoff.
	leaving := fault.Fault{At: at + d.Between(d.TTL/3, d.TTL/2), For: 3 * d.TTL / 4, Kind: fault.Part, Client: clients[1], Nodes: all}
	d.addFaults(dying, leaving,
		fault.Fault{At: dying.At + dying.For*9/10, Kind: fault.KillClient, Client: dying.Client},
		fault.Fault{At: at + d.Between(d.TTL/2, d.TTL), Kind: fault.KillClient, Client: clients[2]})
	if !d.OneIn(4) {
		// After the shorter delay, the client may still hold its lock.
		after := d.Upto(fault.Pick(d.Dice, leaving.For, d.TTL/25))
		d.addFaults(fault.Fault{At: leaving.At + 1 + after, Kind: fault.CloseClient, Client: leaving.Client})
	}
	return at + 5*d.TTL/4
}

// longPartition lets one client reach only a minority of the nodes, for much longer than its keys live. Usually one of
// the remaining nodes is down too, so that the other clients need a node of that minority.
func (d *draft) longPartition(at time.Duration) (ends time.Duration) {
	d.Share = 1
	d.Clients = max(d.Clients, 5) // The client has to be waiting when the partition begins.
	length := 6 * d.TTL
	d.Patience = at + length
	unreached := d.Order(d.Nodes)[:d.Nodes/2+1]
	d.addFaults(fault.Fault{At: at, For: length, Kind: fault.Part, Client: d.contenders()[0], Nodes: fault.Sorted(unreached)})
	if d.Nodes > 1 && !d.OneIn(4) {
		kind := fault.Pick(d.Dice, fault.Cut, fault.KillKeep)
		d.addFaults(fault.Fault{At: at + d.Upto(d.TTL/2), For: length - d.TTL/2, Kind: kind, Nodes: unreached[:1]})
	}
	return at + length
}
