package chaos

import (
	"context"
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/chaos/report"
)

const (
	// maxExtensions is how often a run is extended to reach its floors, which are its coverage minimums.
	maxExtensions = 4
	// maxSlowdown is the largest factor by which an extension stretches the times of a plan.
	maxSlowdown = 8
)

// runUntilCovered runs the plans that cfg asks for, and extends the run while it is below its coverage minimums.
func runUntilCovered(ctx context.Context, t *testing.T, cfg Config, p Player) *Found {
	all := runPlans(ctx, t, cfg, p)
	if !cfg.mayExtend(p) {
		return all
	}
	for number := 1; number <= maxExtensions; number++ {
		missed := all.missedFloors()
		if len(missed) == 0 || all.hasViolation() || ctx.Err() != nil {
			break
		}
		if cfg.Notify != nil {
			cfg.Notify(fmt.Sprintf("%s: only %d of the required %d %s so far; running longer (extension %d of at most %d)",
				cfg.Tier, missed[0].Got, missed[0].Want, missed[0].Name, number, maxExtensions))
		}
		all.runMorePlans(ctx, t, all.Next(cfg).forExtension(number, p), p)
	}
	return all
}

// mayExtend reports whether further plans may follow the requested plans.
//
// In real time an extension can take minutes, so a timed run that is continued with Found.Next is extended only in its
// first part.
//
// In simulated time a run is extended if the floors are the defaults, or if it has a Duration, which may allow only
// one plan. A single plan can miss the floors with a correct library: all its clients may wait for one MinHold to end,
// or its only fault may wait for a request that never comes.
func (cfg Config) mayExtend(p Player) bool {
	if !p.Bubble {
		return cfg.Duration == 0 || !cfg.isContinuation
	}
	return cfg.isSimulated() && cfg.Plan == "" && (cfg.Floors.None() || cfg.Duration > 0)
}

// forExtension returns the configuration of the extension with the given number, counted from 1.
//
// On an overloaded machine requests time out, so clients acquire few locks and few failpoints are reached. More plans
// of the same kind would not help, so real-time plans are stretched, together with their timeouts. The plans of Attack
// and Judge are not stretched, because the caller has chosen their TTL.
func (cfg Config) forExtension(number int, p Player) Config {
	if cfg.Duration > 0 { // The time is up, so only a few plans follow.
		cfg.Duration = 0
		cfg.Runs = 1
		if p.Bubble {
			cfg.Runs = number
		}
	}
	if cfg.Tier != Nodes && !p.Bubble {
		cfg.slowdown = min(1<<number, maxSlowdown)
	}
	return cfg
}

// hasViolation reports whether the run has failed in a way that more coverage cannot change.
func (f *Found) hasViolation() bool {
	for _, c := range f.Checks {
		if c.Verdict == report.Violated {
			return true
		}
	}
	return false
}
