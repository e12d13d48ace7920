package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// MaintenancePlan generates a maintenance plan for the "sim" or "stack" tier, using a subset of [stage.RoutineKinds].
// The plan uses the library's default TTL and quarantine.
func MaintenancePlan(tier string, seed uint64, kinds []fault.Kind) fault.Plan {
	d := fault.NewDice(seed, 26)
	p := fault.Plan{Tier: tier, Seed: seed, Nodes: fault.Pick(d, 1, 1, 3, 3, 5), Names: 6, TTL: 10 * time.Second}
	p.LongTTL = chooseLongTTL(d)
	event := stage.DrawEvent(p, kinds)
	if tier == "stack" {
		p.Names = 3 // Embedded nodes are slow.
		event.Pause += copyingTime(p, event.Faults, stackRoundTrip(p))
	}
	return stage.MaintenancePlan(p, event)
}

// copyingTime returns how much longer than [stage.Settling] the copying of long locks may pause acquisitions. If too few
// nodes vote, a catch-up also reads the list of each node in quarantine, one list at a time (R19).
func copyingTime(p fault.Plan, faults []fault.Fault, roundTrip time.Duration) time.Duration {
	// Each list is read twice, in two pages each time. One more round trip renews the client's right to copy.
	const roundTripsPerList = 5
	quarantined := mostInQuarantine(p, faults)
	if p.LongTTL == 0 || p.Nodes-quarantined > p.Nodes/2 {
		return 0
	}
	return (time.Duration(quarantined*roundTripsPerList) * roundTrip).Round(time.Millisecond)
}

// mostInQuarantine returns the largest number of restarted nodes that do not vote at the same time.
func mostInQuarantine(p fault.Plan, faults []fault.Fault) (most int) {
	for _, latest := range faults {
		count := 0
		for _, f := range faults {
			votesAgain := f.At + f.For + p.TTL + stage.Settling
			if f.Kind == fault.KillKeep && f.At <= latest.At && latest.At < votesAgain {
				count++
			}
		}
		most = max(most, count)
	}
	return most
}

// harmlessKinds lists the faults that may accompany routine maintenance: a backup, a flushed script cache, connection
// resets, and clients that are replaced.
var harmlessKinds = []fault.Kind{fault.Backup, fault.ScriptFlush, fault.Reset, fault.CloseClient, fault.KillClient}

// RoutineKinds returns every fault kind that [SwarmPlan] may include in a plan whose Routine field is set.
func RoutineKinds() []fault.Kind { return slices.Concat(stage.RoutineKinds(), harmlessKinds) }

// addMaintenance gives the plan one routine event, and the library's default TTL and quarantine. The loss of a held
// lock is then a violation, regardless of the workload.
func (d *draft) addMaintenance() {
	d.Routine = true
	d.Calm = true
	d.DefaultTimeout = d.Tier == "sim"
	d.Nodes = min(d.Nodes, 5)
	d.Persist = fault.Pick(d.Dice, "everysec", "always")
	if d.LongTTL == 0 && d.OneIn(2) {
		d.addLongLocks()
	}
	d.setTTL(10 * time.Second)
	if d.LongTTL > 0 && !d.Leases {
		d.LongTTL = chooseLongTTL(d.Dice)
	}
	start := d.Between(d.TTL/4, d.TTL)
	for _, f := range stage.DrawEvent(d.Plan, stage.RoutineKinds()).Faults {
		f.At += start
		d.addFaults(f)
		d.Duration = f.At + f.For + 3*d.TTL/2
	}
	if d.OneIn(3) {
		kinds := []fault.Kind{fault.Pick(d.Dice, harmlessKinds...), fault.Pick(d.Dice, harmlessKinds...)}
		d.addFaults(fault.Generate(d.Plan, kinds, false).Faults...)
	}
}

// chooseLongTTL chooses the TTL of long locks for a MaxTTL of 10 s. Most are only slightly above the MaxTTL,
// because such locks are the first to expire while nodes are in quarantine.
func chooseLongTTL(d fault.Dice) time.Duration {
	return time.Duration(fault.Pick(d, 11, 12, 14, 15, 20, 30, 60)) * time.Second
}
