package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// This file has the episodes in which clients leave, in order or not.

// contenders returns the clients that take the long locks if the plan has any, and otherwise all. They are in any order.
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

// closeLockers closes the Lockers of two clients one by one, and then all.
func (d *draft) closeLockers(at time.Duration) (ends time.Duration) {
	for _, client := range d.contenders()[:2] {
		at += d.Upto(d.TTL / 4)
		d.addFaults(fault.Fault{At: at, Kind: fault.CloseClient, Client: client})
	}
	return d.closeAllLockers(at + d.TTL/4)
}

// closeAllLockers closes up to eight Lockers within a few round trips, as at the end of a deployment. So holders hand
// their locks over to waiters that are closing.
func (d *draft) closeAllLockers(at time.Duration) (ends time.Duration) {
	clients := d.contenders()
	for _, client := range clients[:min(len(clients), 8)] {
		at += 1 + d.Upto(min(d.TTL, 4*time.Second)/1000)
		d.addFaults(fault.Fault{At: at, Kind: fault.CloseClient, Client: client})
	}
	return at
}

// loseClients kills one client. It cuts two others off from all nodes, whose connections stay open. One of these dies
// before the network is mended, and the other is closed meanwhile or lives on.
func (d *draft) loseClients(at time.Duration) (ends time.Duration) {
	clients := d.contenders()
	all := fault.Sorted(d.Order(d.Nodes))
	dying := fault.Fault{At: at, For: d.TTL, Kind: fault.Part, Client: clients[0], Nodes: all}
	// The other faults come when the first client has had its turn. If they hit the holder, nobody has a turn.
	leaving := fault.Fault{At: at + d.Between(d.TTL/3, d.TTL/2), For: 3 * d.TTL / 4, Kind: fault.Part, Client: clients[1], Nodes: all}
	d.addFaults(dying, leaving,
		fault.Fault{At: dying.At + dying.For*9/10, Kind: fault.KillClient, Client: dying.Client},
		fault.Fault{At: at + d.Between(d.TTL/2, d.TTL), Kind: fault.KillClient, Client: clients[2]})
	if !d.OneIn(4) {
		after := d.Upto(fault.Pick(d.Dice, leaving.For, d.TTL/25)) // So soon it may still hold its lock.
		d.addFaults(fault.Fault{At: leaving.At + 1 + after, Kind: fault.CloseClient, Client: leaving.Client})
	}
	return at + 5*d.TTL/4
}

// longPartition lets one client reach only a minority, for much longer than its keys live. Mostly a node is down too,
// so that the others need one of those that it reaches.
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
