package chaos

import (
	"context"
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
)

// runDirectedPlans runs each directed plan whose faults cfg and p allow, and adds the results to found. It stops at the
// first violation, because one mistake often fails several plans, whose advice would then mislead.
func runDirectedPlans(ctx context.Context, cfg Config, p Player, hasTokens bool, found *Found) {
	kinds := cfg.Chosen(p.Kinds)
	isExcluded := func(k fault.Kind) bool { return !slices.Contains(kinds, k) }
	for _, directed := range directedPlans {
		if ctx.Err() != nil {
			return
		}
		if slices.ContainsFunc(directed.needs, isExcluded) || directed.needsTokens && !hasTokens {
			continue
		}
		plan := directed.complete(directedPlanBase(found.Next(cfg).Seed, cfg))
		plan.Faults = slices.DeleteFunc(plan.Faults, func(f fault.Fault) bool { return isExcluded(f.Kind) || len(f.Nodes) == 0 })
		result := runAfter(ctx, cfg, p, found, plan)
		// The coverage minimums show whether the random plans have tested anything, so only those plans count.
		result.Stats = check.Stats{}
		if slices.ContainsFunc(directed.exposes, result.hasFinding) {
			result.addAdvice(fmt.Sprintf("In the plan with seed %d, %s. %s.", plan.Seed, directed.situation, directed.advice))
		}
		found.Add(result)
		if cfg.Progress != nil {
			cfg.Progress(found)
		}
		if result.hasViolation() {
			return
		}
	}
}

// hasFinding reports whether any check has a finding of the given kind.
func (f *Found) hasFinding(kind check.Kind) bool {
	for _, c := range f.Checks {
		if slices.ContainsFunc(c.Findings, func(found report.Finding) bool { return found.Kind == string(kind) }) {
			return true
		}
	}
	return false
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
