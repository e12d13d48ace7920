package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// seedsPerIncident is a prime, so that it is independent of other choices that use a remainder of the seed.
const seedsPerIncident = 11

// drawsIncident reports whether a seed gives an incidentPlan.
func drawsIncident(seed uint64) bool { return seed%seedsPerIncident == 7 }

// incidentPlan makes a plan in which one kind of fault meets the work that it is most likely to harm.
//
// Such a plan has the library's default times, because with a short TTL a key that is taken for nobody expires before
// a check can object. It has no other faults, which would excuse that key.
func incidentPlan(tier string, seed uint64) fault.Plan {
	d := newDraft(tier, seed)
	d.drawFleet()
	d.Nodes = min(d.Nodes, 5)
	d.Calm = true
	d.DefaultTimeout = tier == "sim"
	d.setTTL(10 * time.Second)
	incidents := []func(){d.giveUpInStalls, d.partitionInTwo, d.restartAmongTries, d.releaseInCatchUp, d.releaseInFailover}
	// The incidents take turns, so that even a short run has each.
	turn := seed / seedsPerIncident % uint64(len(incidents))
	incidents[turn]()
	return d.Plan
}

// drawBusyNames draws a workload in which names are handed from one Locker to the next, and waiters give up within
// seconds.
func (d *draft) drawBusyNames() {
	d.Eager = true
	d.Names = 1 + d.IntN(2)
	d.Share = 2 + d.IntN(2)
	d.Clients = d.Share * (2 + d.IntN(3))
	d.Patience = d.Between(d.TTL/25, d.TTL/6)
	d.Cancel = d.OneIn(2)
}

// giveUpInStalls freezes a majority several times, so that names are handed over to waiters that have just given up.
func (d *draft) giveUpInStalls() {
	d.drawBusyNames()
	d.Routine = true
	for range 3 {
		stall := fault.Fault{Kind: fault.Pause, Nodes: fault.Sorted(d.drawMajority())}
		stall.At = d.Duration + d.Between(d.TTL/10, d.TTL/5)
		stall.For = d.Between(d.TTL/10, d.TTL*3/20)
		d.addFaults(stall)
		d.Duration = stall.At + stall.For + d.TTL/2
	}
}

// partitionInTwo leaves every Locker a majority. But the Lockers are on two sides, which have only one node in common.
func (d *draft) partitionInTwo() {
	d.drawBusyNames()
	d.Nodes = fault.Pick(d.Dice, 3, 5)
	nodes := d.Order(d.Nodes)
	unreached := [][]int{nodes[:d.minority()], nodes[d.minority()+1:]}
	at := d.Between(d.TTL/5, d.TTL/2)
	length := d.Between(d.TTL, 2*d.TTL)
	for i := range d.Clients / d.Share {
		d.addFaults(fault.Fault{At: at + stagger(i), For: length, Kind: fault.Part, Client: 1 + i*d.Share, Nodes: fault.Sorted(unreached[i%2])})
	}
	d.Duration = at + length + d.TTL
}

// restartAmongTries empties the nodes in turn at the documented pace, while rivals try a name that is held. Each try
// has the key for a round trip on the node that lacks the lock, where it gets in the way of a repair.
func (d *draft) restartAmongTries() {
	d.Nodes = 3
	d.Names = 1
	d.Eager = true
	d.Share = 1
	restart := fault.Fault{For: d.Between(d.TTL/100, d.TTL/10), Kind: fault.KillEmpty}
	pause := d.MaxTTL + d.MaxTTL/3 + stage.Settling
	restarts := stage.InTurn(restart, d.Order(d.Nodes), pause)
	d.Plan = stage.MaintenancePlan(d.Plan, stage.Event{Faults: restarts, Pause: stage.Settling})
	d.Clients = fault.ShortClients + 1 // A client that waits would keep the tries from the key.
	d.slowDown(d.Faults[0].At+d.TTL/2, d.Duration-d.TTL)
}

// slowDown makes all nodes distant for a time. What can go wrong only within one round trip then happens often.
func (d *draft) slowDown(from, to time.Duration) {
	delay := d.Between(30*time.Millisecond, 70*time.Millisecond)
	d.addFaults(fault.Fault{At: from, For: to - from, Kind: fault.Slow, By: delay, Nodes: fault.Sorted(d.Order(d.Nodes))})
}

// drawLeases draws a workload in which each client takes leases of an hour, mostly without a rival.
func (d *draft) drawLeases(clients int) {
	d.Nodes = fault.Pick(d.Dice, 1, 1, 3)
	d.Persist = "always"
	d.LongTTL = time.Hour
	d.Leases = true
	d.Share = 1
	d.Clients = fault.ShortClients + clients
	d.Names = clients
}

// releaseInCatchUp restarts all nodes with their data, under leases that are released at about the time of the catch-up.
func (d *draft) releaseInCatchUp() {
	d.drawLeases(12)
	d.Routine = true
	back := d.add(fault.KillKeep, d.Between(d.TTL/10, d.TTL/5), d.TTL/20, d.Order(d.Nodes)...)
	d.Duration = back + catchUpTime(d.Plan)
	d.slowDown(back+d.TTL/2, d.Duration)
}

// releaseInFailover replaces all masters, which for a while go on confirming releases that their successors lack.
func (d *draft) releaseInFailover() {
	d.drawLeases(4)
	f := fault.Fault{At: d.Between(d.TTL/10, d.TTL/2), For: d.Between(d.TTL/20, d.TTL/4), Kind: fault.Failover}
	if d.Tier == "stack" {
		d.Nodes = 1 // Embedded nodes show no replica, so clients expect a failover only of a single one.
		f.Kind = fault.EndpointFailover
		f.By = d.Between(d.TTL/50, d.TTL/10)
	}
	f.Nodes = fault.Sorted(d.Order(d.Nodes))
	d.addFaults(f)
	d.Duration = f.At + 2*d.TTL
}
