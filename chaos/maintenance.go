package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/chaos/stage"
)

// maintenance makes the maintenance plans of a tier.
type maintenance struct {
	// kinds are the faults that count as routine there.
	kinds []fault.Kind
	// draw makes the plan of a seed out of some of these.
	draw func(seed uint64, cfg Config, kinds []fault.Kind) fault.Plan
}

func (m *maintenance) plan(seed uint64, cfg Config) fault.Plan {
	return m.draw(seed, cfg, cfg.Chosen(m.kinds))
}

// simulatedMaintenance is that of the tiers sim and stack.
func simulatedMaintenance() *maintenance {
	return &maintenance{kinds: stage.RoutineKinds(), draw: func(seed uint64, cfg Config, kinds []fault.Kind) fault.Plan {
		return sim.MaintenancePlan(string(cfg.Tier), seed, kinds)
	}}
}

// realTimeMaintenance is that of independent masters in real time, where all locks have this TTL.
func realTimeMaintenance(ttl time.Duration) *maintenance {
	return &maintenance{kinds: stage.RoutineKinds(), draw: func(seed uint64, cfg Config, kinds []fault.Kind) fault.Plan {
		p := fault.Plan{Tier: string(cfg.Tier), Seed: seed, Nodes: cmp.Or(cfg.Size, 5), Names: 4, TTL: ttl}
		return stage.MaintenancePlan(p, stage.DrawEvent(p, kinds))
	}}
}

// drawsMaintenance says whether the seeds of a run give maintenance plans.
func (cfg Config) drawsMaintenance() bool {
	return cfg.Plan == "" && cfg.Work == fault.MaintenanceWork
}

// possibleMaintenance refuses maintenance plans that a tier cannot draw. Under any other fault than a routine one a
// correct lock may be lost, and the run would report violations that are none.
func (cfg Config) possibleMaintenance(p Player) error {
	if !cfg.drawsMaintenance() {
		return nil
	}
	if p.maintenance == nil {
		return fmt.Errorf("chaos: tier %s cannot work on %s", cfg.Tier, fault.MaintenanceWork)
	}
	for _, kind := range cfg.Faults {
		if !slices.Contains(p.maintenance.kinds, kind) {
			return fmt.Errorf("chaos: %s is no routine maintenance on tier %s: choose from %v, or another work", kind, cfg.Tier, p.maintenance.kinds)
		}
	}
	return nil
}
