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
	p.LongTTL = drawBarelyLongTTL(d)
	if tier == "stack" {
		p.Names = 3 // Embedded nodes are slow.
	}
	return stage.MaintenancePlan(p, stage.DrawEvent(p, kinds))
}

// harmlessKinds are the faults that may come with routine maintenance: a backup, an emptied script cache, connections
// that break, and clients that are replaced.
var harmlessKinds = []fault.Kind{fault.Backup, fault.ScriptFlush, fault.Reset, fault.CloseClient, fault.KillClient}

// RoutineKinds returns every fault kind that [SwarmPlan] may include in a plan whose Routine field is set.
func RoutineKinds() []fault.Kind { return slices.Concat(stage.RoutineKinds(), harmlessKinds) }

// drawMaintenance gives the plan one routine event, and the library's default TTL and quarantine. The plan then claims
// that no held lock is lost, whatever its clients do.
func (d *draft) drawMaintenance() {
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
		d.LongTTL = drawBarelyLongTTL(d.Dice)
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

// drawBarelyLongTTL draws the TTL of long locks for a MaxTTL of 10 s. Most are only a little longer, since these are
// the first to run out while nodes are in quarantine.
func drawBarelyLongTTL(d fault.Dice) time.Duration {
	return time.Duration(fault.Pick(d, 11, 12, 14, 15, 20, 30, 60)) * time.Second
}
