package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

const (
	// seedsPerLargePlan is a prime, so that it is independent of other choices that use a remainder of the seed.
	seedsPerLargePlan = 37
	// firstLargePlanSeed lies beyond the seeds of the short run, which has no time for such a plan.
	firstLargePlanSeed = 68
	// A largePlan has this range of processes.
	fewestProcesses = 20
	mostProcesses   = 50
)

// drawsLargePlan reports whether a seed gives a largePlan.
func drawsLargePlan(seed uint64) bool {
	return seed >= firstLargePlanSeed && (seed-firstLargePlanSeed)%seedsPerLargePlan == 0
}

// largePlan makes a plan for the tier sim or stack with many processes that have few callers each. A rule that looks only
// at the waiters of one Locker does not notice such a crowd.
func largePlan(tier string, seed uint64) fault.Plan {
	d := newDraft(tier, seed)
	d.drawFleet()
	d.Nodes = min(d.Nodes, 3) // Each process polls every node.
	d.Calm = true
	// The kinds take turns, so that the few seeds of the gate have both.
	if seed/seedsPerLargePlan%2 == 0 {
		d.overloadFromManyProcesses()
	} else {
		d.contendFromManyProcesses()
	}
	return d.Plan
}

// overloadFromManyProcesses spreads the workload of deadlines over 20 to 40 processes. It adds no faults, which would
// excuse an idle name for the rest of so short a plan.
func (d *draft) overloadFromManyProcesses() {
	d.deadlines()
	d.Share = 3 + d.IntN(4)
	// All calls state their deadline, because of a known limit of the library: a Locker with few calls wastes too few
	// turns to learn when they are cancelled. That rules out Do too, whose wait the workload ends by cancelling it.
	d.Cancel = false
	if d.OneIn(2) {
		d.drawFeatures()
		d.Features = slices.DeleteFunc(d.Features, func(f fault.Feature) bool { return f == fault.DoFeature })
	}
}

// contendFromManyProcesses draws a workload in which many processes wait for a few names, and sometimes a few faults.
func (d *draft) contendFromManyProcesses() {
	d.setTTL(d.Between(400*time.Millisecond, 700*time.Millisecond))
	processes := fewestProcesses + d.IntN(mostProcesses-fewestProcesses+1)
	d.Share = 1 + d.IntN(2)
	d.Clients = processes * d.Share
	d.Names = 1 + d.IntN(2)
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "shared", "permits", "sets", "any"))
	d.Eager = d.OneIn(2)
	d.Duration = 2 * d.TTL
	d.Patience = fault.Pick(d.Dice, d.Duration, d.TTL/2)
	d.drawFeatures()
	d.drawBriefFaults()
}
