package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// MaintenancePlan makes a maintenance plan for the tier sim or stack, out of some of the stage.RoutineKinds. Its
// TTL and its quarantine are the library's defaults. Most long locks are only a little longer, since these are the
// first to run out while nodes are in quarantine.
func MaintenancePlan(tier string, seed uint64, kinds []fault.Kind) fault.Plan {
	d := fault.NewDice(seed, 26)
	p := fault.Plan{Tier: tier, Seed: seed, Nodes: fault.Pick(d, 1, 1, 3, 3, 5), Names: 6, TTL: 10 * time.Second}
	p.LongTTL = time.Duration(fault.Pick(d, 11, 12, 14, 15, 20, 30, 60)) * time.Second
	if tier == "stack" {
		p.Names = 3 // Embedded nodes are slow.
	}
	return stage.MaintenancePlan(p, stage.DrawEvent(p, kinds))
}
