package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// seedsPerIncident is a prime, so that it is independent of other choices that use a remainder of the seed.
const seedsPerIncident = 11

// isIncidentSeed reports whether a seed produces an incidentPlan.
func isIncidentSeed(seed uint64) bool { return seed%seedsPerIncident == 7 }

// incidentPlan generates an incident: a plan that pairs one fault kind with the workload it is most likely to break.
//
// The plan uses the library's default timing, because with a short TTL an orphaned key expires before a checker can
// report it. The plan has no unrelated faults, which would make the checkers tolerate that key.
func incidentPlan(tier string, seed uint64) fault.Plan {
	d := newDraft(tier, seed)
	d.chooseFleet()
	d.Nodes = min(d.Nodes, 5)
	d.Calm = true
	d.DefaultTimeout = tier == "sim"
	d.setTTL(10 * time.Second)
	incidents := []func(){d.timeOutDuringStalls, d.partitionInTwo, d.restartDuringTryLocks, d.releaseInCatchUp, d.releaseInFailover}
	// The incidents are selected round-robin, so that even a short run includes each of them.
	turn := seed / seedsPerIncident % uint64(len(incidents))
	incidents[turn]()
	return d.Plan
}

// handoffWorkload generates a workload in which locks are handed off between Lockers, and waiters time out within
// seconds.
func (d *draft) handoffWorkload() {
	d.Eager = true
	d.Names = 1 + d.IntN(2)
	d.Share = 2 + d.IntN(2)
	d.Clients = d.Share * (2 + d.IntN(3))
	d.Patience = d.Between(d.TTL/25, d.TTL/6)
	d.Cancel = d.OneIn(2)
}

// timeOutDuringStalls suspends a majority several times, so that locks are handed off to waiters that have just timed
// out.
func (d *draft) timeOutDuringStalls() {
	d.handoffWorkload()
	d.Routine = true
	for range 3 {
		stall := fault.Fault{Kind: fault.Pause, Nodes: fault.Sorted(d.randomMajority())}
		stall.At = d.Duration + d.Between(d.TTL/10, d.TTL/5)
		stall.For = d.Between(d.TTL/10, d.TTL*3/20)
		d.addFaults(stall)
		d.Duration = stall.At + stall.For + d.TTL/2
	}
}

// partitionInTwo splits the Lockers into two groups. Each reaches a majority, but the two share only one node.
func (d *draft) partitionInTwo() {
	d.handoffWorkload()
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

// restartDuringTryLocks restarts each node without data, at the documented pace, while clients call TryLock on a held
// lock. Each call occupies the key for a round trip on the node that lacks the lock, which obstructs the holder's
// repair.
func (d *draft) restartDuringTryLocks() {
	d.Nodes = 3
	d.Names = 1
	d.Eager = true
	d.Share = 1
	restart := fault.Fault{For: d.Between(d.TTL/100, d.TTL/10), Kind: fault.KillEmpty}
	pause := d.MaxTTL + d.MaxTTL/3 + stage.Settling
	restarts := stage.InTurn(restart, d.Order(d.Nodes), pause)
	d.Plan = stage.MaintenancePlan(d.Plan, stage.Event{Faults: restarts, Pause: stage.Settling})
	d.Clients = fault.ShortClients + 1 // A queued waiter would prevent the TryLock calls from setting the key.
	d.slowDown(d.Faults[0].At+d.TTL/2, d.Duration-d.TTL)
}

// slowDown adds latency to all nodes for a period, which makes races within one round trip more likely.
func (d *draft) slowDown(from, to time.Duration) {
	delay := d.Between(30*time.Millisecond, 70*time.Millisecond)
	d.addFaults(fault.Fault{At: from, For: to - from, Kind: fault.Slow, By: delay, Nodes: fault.Sorted(d.Order(d.Nodes))})
}

// leaseWorkload generates a workload in which each client acquires one-hour leases, mostly without contention.
func (d *draft) leaseWorkload(clients int) {
	d.Nodes = fault.Pick(d.Dice, 1, 1, 3)
	d.Persist = "always"
	d.LongTTL = time.Hour
	d.Leases = true
	d.Share = 1
	d.Clients = fault.ShortClients + clients
	d.Names = clients
}

// releaseInCatchUp restarts all nodes with their data. The leases are released at about the time of the catch-up.
func (d *draft) releaseInCatchUp() {
	d.leaseWorkload(12)
	d.Routine = true
	recoveredAt := d.addNodeFault(fault.KillKeep, d.Between(d.TTL/10, d.TTL/5), d.TTL/20, d.Order(d.Nodes)...)
	d.Duration = recoveredAt + catchUpTime(d.Plan)
	d.slowDown(recoveredAt+d.TTL/2, d.Duration)
}

// releaseInFailover replaces all masters. For a while, the former masters confirm releases that are not replicated.
func (d *draft) releaseInFailover() {
	d.leaseWorkload(4)
	f := fault.Fault{At: d.Between(d.TTL/10, d.TTL/2), For: d.Between(d.TTL/20, d.TTL/4), Kind: fault.Failover}
	if d.Tier == "stack" {
		d.Nodes = 1 // Embedded nodes report no replicas, so clients expect a failover only if there is a single node.
		f.Kind = fault.EndpointFailover
		f.By = d.Between(d.TTL/50, d.TTL/10)
	}
	f.Nodes = fault.Sorted(d.Order(d.Nodes))
	d.addFaults(f)
	d.Duration = f.At + 2*d.TTL
}
