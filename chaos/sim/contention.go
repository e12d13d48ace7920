package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// generateContention generates a workload in which callers have to wait all the time. The network is reliable, so that
// liveness is checked against the tightest bounds. Such a workload is expensive to simulate, so its plan lasts only a
// few TTLs.
func (d *draft) generateContention() {
	d.Calm = true
	d.Nodes = min(d.Nodes, 5)
	d.setTTL(d.Between(400*time.Millisecond, 700*time.Millisecond))
	fault.Pick(d.Dice, d.eagerWorkload, d.eagerWorkload, d.manyPermitsWorkload, d.manyPermitsWorkload,
		d.bankWorkload, d.nestedWorkload, d.loopsWorkload, d.deadlinesWorkload, d.deadlinesWorkload)()
	if d.OneIn(4) { // The order of Fair calls is only observable under contention.
		d.Features = []fault.Feature{fault.FairFeature}
	}
	if d.Patience == 0 {
		d.Patience = d.Duration // A caller that gives up soon neither starves for long nor blocks others for long.
	}
}

// addBriefFaults adds a few faults to some of the plans from generateContention, without making the plans longer.
func (d *draft) addBriefFaults() {
	switch d.IntN(6) {
	case 0:
		d.Plan = fault.Generate(d.Plan, d.randomKinds(), true)
	case 1:
		d.closeAllLockers(d.Between(d.Duration/4, d.Duration*3/4))
	}
}

// eagerWorkload generates a workload of a few clients that never pause.
func (d *draft) eagerWorkload() {
	d.Eager = true
	d.Clients = 3 + d.IntN(6)
	d.Names = 1
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "shared", "permits", "sets", "sets", "any"))
	if d.Work == "sets" && d.OneIn(2) {
		// With this TTL, many holds outlast a long reservation.
		d.setRealisticTTL()
	}
	d.Duration = 3 * d.TTL
}

// manyPermitsWorkload generates more clients than a large semaphore can serve, in a few processes.
func (d *draft) manyPermitsWorkload() {
	d.Work = "permits"
	d.Permits = fault.Pick(d.Dice, 10, 30, 100)
	if d.Tier == "stack" {
		d.Permits = min(d.Permits, 30) // Embedded nodes are slow.
	}
	d.Names = 1
	d.Nodes = min(d.Nodes, 3)
	d.Clients = d.Permits + 20 + d.IntN(40)
	d.Share = d.Clients / (3 + d.IntN(6))
	d.Eager = d.OneIn(2)
	d.Duration = 3 * d.TTL / 2
}

// setRealisticTTL gives the plan a TTL of several seconds. Reservations must not grow with the TTL, and a short TTL
// would hide such growth.
func (d *draft) setRealisticTTL() { d.setTTL(d.TTL * time.Duration(14+d.IntN(6))) }

// bankWorkload generates transfers between ten accounts, with an eleventh account for the fees. One account is locked
// for a long time, so most clients soon wait for it.
func (d *draft) bankWorkload() {
	d.setRealisticTTL()
	d.Work = fault.BankWork
	d.Names = 11
	d.Nodes = min(d.Nodes, 3)
	d.Clients = 12 + d.IntN(16)
	d.Share = 1 + d.IntN(d.Clients)
	d.Patience = d.TTL / 3
	d.Duration = d.TTL * 2 / 3
}

// nestedWorkload generates clients that acquire two locks one after the other, and five times as many that acquire both
// as a multi-lock.
func (d *draft) nestedWorkload() {
	d.setTTL(4 * d.TTL)
	d.Work = fault.NestedWork
	d.Names = 2
	d.Clients = fault.Pick(d.Dice, 6, 6, 36)
	d.Share = 1 + d.Clients/8
	d.Eager = true
	d.Duration = d.TTL
}

// loopsWorkload generates one client that waits for a multi-lock while the others keep acquiring its locks
// individually. With the longer of the two TTLs, many holds outlast a long reservation.
func (d *draft) loopsWorkload() {
	d.setTTL(d.TTL * time.Duration(fault.Pick(d.Dice, 16, 400)))
	d.Work = fault.LoopsWork
	d.Names = 3
	d.Clients = 8
	d.Eager = true
	d.Duration = d.TTL
	if d.Tier == "stack" {
		d.Duration = d.TTL / 4 // Embedded nodes are slow.
	}
}

// deadlinesWorkload generates far more calls for a lock or multi-lock than can be served. The calls time out less than
// a round trip apart, so the first waiter in the queue is always about to leave.
func (d *draft) deadlinesWorkload() {
	d.Work = fault.DeadlinesWork
	d.Names = 1 + d.IntN(2)
	d.Nodes = min(d.Nodes, 3)
	d.Share = fault.Pick(d.Dice, 120, 60, 40)
	// The last client has its own Locker. That Locker has never waited, so it does not hand the lock off.
	d.Clients = 121
	d.Cancel = d.OneIn(2)
	d.Patience = 90 * time.Millisecond // That is 20 round trips, longer than new calls may overtake a waiter.
	d.setTTL(500 * time.Millisecond)
	d.Duration = 3 * d.TTL / 2
}
