package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

const (
	// seedsPerLargePlan is a prime, so that it is independent of other choices that use a remainder of the seed.
	seedsPerLargePlan = 37
	// firstLargePlanSeed is beyond the seeds of the short test run, for which a large plan is too slow.
	firstLargePlanSeed = 68
	// minProcesses and maxProcesses bound the number of processes in a largePlan.
	minProcesses = 20
	maxProcesses = 50
)

// isLargePlanSeed reports whether a seed produces a largePlan.
func isLargePlanSeed(seed uint64) bool {
	return seed >= firstLargePlanSeed && (seed-firstLargePlanSeed)%seedsPerLargePlan == 0
}

// largePlan generates a plan with many processes that have few callers each. It tests contention that the library
// cannot detect by looking only at the waiters of one Locker.
func largePlan(tier string, seed uint64) fault.Plan {
	d := newDraft(tier, seed)
	d.chooseFleet()
	d.Nodes = min(d.Nodes, 3) // Each process polls every node.
	d.Calm = true
	// The two variants alternate, so that the few seeds that CI runs include both.
	if seed/seedsPerLargePlan%2 == 0 {
		d.overloadFromManyProcesses()
	} else {
		d.contendFromManyProcesses()
	}
	return d.Plan
}

// overloadFromManyProcesses spreads deadlinesWorkload over 20 to 40 processes. It adds no faults, because the checkers
// would then tolerate an idle lock for the rest of such a short plan.
func (d *draft) overloadFromManyProcesses() {
	d.deadlinesWorkload()
	d.Share = 3 + d.IntN(4)
	// All calls have a deadline because of a known limitation: a Locker with few calls has too few samples to predict
	// when its calls are cancelled. That also rules out Do, because the workload cancels the context to end its wait.
	d.Cancel = false
	if d.OneIn(2) {
		d.chooseFeatures()
		d.Features = slices.DeleteFunc(d.Features, func(f fault.Feature) bool { return f == fault.DoFeature })
	}
}

// contendFromManyProcesses makes many processes wait for a few locks, and sometimes adds a few faults.
func (d *draft) contendFromManyProcesses() {
	d.setTTL(d.Between(400*time.Millisecond, 700*time.Millisecond))
	processes := minProcesses + d.IntN(maxProcesses-minProcesses+1)
	d.Share = 1 + d.IntN(2)
	d.Clients = processes * d.Share
	d.Names = 1 + d.IntN(2)
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "shared", "permits", "sets", "any"))
	d.Eager = d.OneIn(2)
	d.Duration = 2 * d.TTL
	d.Patience = fault.Pick(d.Dice, d.Duration, d.TTL/2)
	d.chooseFeatures()
	d.addBriefFaults()
}
