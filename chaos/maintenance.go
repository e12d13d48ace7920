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

// maintenancePlanner generates the maintenance plans of a tier.
type maintenancePlanner struct {
	// kinds are the faults that count as routine on the tier.
	kinds []fault.Kind
	// generate returns the plan for a seed, using a subset of the routine kinds.
	generate func(seed uint64, cfg Config, kinds []fault.Kind) fault.Plan
}

func (m *maintenancePlanner) plan(seed uint64, cfg Config) fault.Plan {
	return m.generate(seed, cfg, cfg.Chosen(m.kinds))
}

// simulatedMaintenance returns the planner for the tiers sim and stack.
func simulatedMaintenance() *maintenancePlanner {
	return &maintenancePlanner{kinds: stage.RoutineKinds(), generate: func(seed uint64, cfg Config, kinds []fault.Kind) fault.Plan {
		return sim.MaintenancePlan(string(cfg.Tier), seed, kinds)
	}}
}

// realTimeMaintenance returns the planner for independent masters in real time. All locks of its plans have the given
// TTL.
func realTimeMaintenance(ttl time.Duration) *maintenancePlanner {
	return &maintenancePlanner{kinds: stage.RoutineKinds(), generate: func(seed uint64, cfg Config, kinds []fault.Kind) fault.Plan {
		p := fault.Plan{Tier: string(cfg.Tier), Seed: seed, Nodes: cmp.Or(cfg.Size, 5), Names: 4, TTL: ttl}
		return stage.MaintenancePlan(p, stage.DrawEvent(p, kinds))
	}}
}

// generatesMaintenance reports whether the run generates maintenance plans.
func (cfg Config) generatesMaintenance() bool {
	return cfg.Plan == "" && cfg.Work == fault.MaintenanceWork
}

// checkMaintenance returns an error if cfg asks for maintenance plans that the tier cannot generate. Even a correct
// library may lose a lock under a fault that is not routine, so the run would report false violations.
func (cfg Config) checkMaintenance(p Player) error {
	if !cfg.generatesMaintenance() {
		return nil
	}
	if p.maintenance == nil {
		return fmt.Errorf("chaos: tier %s does not support the %s workload", cfg.Tier, fault.MaintenanceWork)
	}
	for _, kind := range cfg.Faults {
		if !slices.Contains(p.maintenance.kinds, kind) {
			return fmt.Errorf("chaos: %s is not a routine maintenance fault on tier %s: choose from %v, or use a different workload",
				kind, cfg.Tier, p.maintenance.kinds)
		}
	}
	return nil
}
