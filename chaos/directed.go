package chaos

import (
	"context"
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
)

// runDirectedPlans runs each directed plan that needs only the given kinds of faults, and adds the results to found.
func runDirectedPlans(ctx context.Context, cfg Config, p Player, found *Found) {
	kinds := cfg.Chosen(p.Kinds)
	isExcluded := func(k fault.Kind) bool { return !slices.Contains(kinds, k) }
	for _, directed := range directedPlans {
		if ctx.Err() != nil {
			return
		}
		if slices.ContainsFunc(directed.needs, isExcluded) {
			continue
		}
		plan := directed.complete(directedPlanBase(found.Next(cfg).Seed, cfg))
		plan.Faults = slices.DeleteFunc(plan.Faults, func(f fault.Fault) bool { return isExcluded(f.Kind) || len(f.Nodes) == 0 })
		result := runAfter(ctx, cfg, p, found, plan)
		// These plans must not reach the coverage minimums for random plans that have tested nothing.
		result.Stats = check.Stats{}
		if result.hasViolation() {
			result.addAdvice(fmt.Sprintf("In the plan with seed %d, %s. %s.", plan.Seed, directed.situation, directed.advice))
		}
		found.Add(result)
		if cfg.Progress != nil {
			cfg.Progress(found)
		}
	}
}

// runAfter runs one plan as a continuation of the run that has produced found, and returns only the results of that
// plan.
func runAfter(ctx context.Context, cfg Config, p Player, found *Found, plan fault.Plan) *Found {
	next := found.Next(cfg)
	next.Runs = 1
	next.Duration = 0
	next.Plan = plan.String()
	next.Progress = nil // The callback expects the totals of the whole run.
	return runPlans(ctx, nil, next, p)
}
