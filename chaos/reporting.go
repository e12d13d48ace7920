package chaos

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
)

// checkerOrder is the order of the checkers in a report. Crashes and the checkers of properties C1 to C4 come first.
var checkerOrder = []string{
	"process", "overlap", "minhold", "told", "tokens", "store", "model", "maintenance", "kept",
	"progress", "leader", "reconnect", "recovery", "leftovers", "cost", "complete",
}

// tierReport returns the section of a report that describes this run's tier.
func (f *Found) tierReport() report.Tier {
	t := report.Tier{
		Name: string(f.Config.Tier), What: f.What, Unit: f.Unit, Runs: f.Runs,
		FirstSeed: f.Config.Seed, LastSeed: f.Config.Seed + uint64(max(f.Runs-1, 0)), Took: f.Took,
		Holds: f.Stats.Holds, Tries: f.Stats.Refused + f.Stats.Unanswered, Failpoints: f.Stats.Points,
		Faults: make(map[string]int), DoubleGrants: f.Grants, StaleWrites: f.Stale, Errors: f.Errors,
		UnclaimedDoubleGrants: f.UnclaimedGrants, UnclaimedStaleWrites: f.UnclaimedStale,
		WarnedPlans: f.warnings.plans, Warnings: f.warnings.findings, TooManyWarnings: f.hasTooManyWarnings(),
		InvalidPlans: f.InvalidPlans, InjectionErrors: f.injectionErrors, Subject: f.subject, Advice: f.advice,
	}
	if plan, err := fault.ParsePlan(f.Config.Plan); f.Config.Plan != "" && err == nil {
		// Every replay of a plan uses the plan's own seed.
		t.FirstSeed = plan.Seed
		t.LastSeed = plan.Seed
	}
	for kind, n := range f.Stats.Faults {
		t.Faults[string(kind)] = n
	}
	// The conversion turns -1 into the largest rank, so unlisted checkers come last.
	rank := func(name string) uint { return uint(slices.Index(checkerOrder, name)) }
	for _, name := range slices.SortedFunc(maps.Keys(f.Checks), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a, b))
	}) {
		t.Checks = append(t.Checks, *f.Checks[name])
	}
	for _, floor := range f.Stats.Against(f.Config.Floors) {
		t.Coverage = append(t.Coverage, report.Floor{Name: floor.Name, Got: floor.Got, Want: floor.Want})
	}
	return t
}

// Report adds the results of the run to r.
func (f *Found) Report(r *report.Report) {
	f = f.withWarningLimit()
	r.Tiers = append(r.Tiers, f.tierReport())
	for _, key := range slices.Sorted(maps.Keys(f.Matrix)) {
		c := f.Matrix[key]
		cell := report.Cell{
			Fault: string(c.Kind), Config: c.Config, Injections: c.Stats.Faults[c.Kind], Acquisitions: c.Stats.Holds,
			C1: c.C1, C2: c.C2, C3: c.C3, C4: c.C4, Availability: c.Stats.Slots.Part(), Never: c.Stats.Never[c.Kind],
		}
		if s := c.Stats.Recovery[c.Kind]; s != nil {
			cell.RecoveryP50, cell.RecoveryP99 = s.Quantile(0.5), s.Quantile(0.99)
		}
		r.Matrix = append(r.Matrix, cell)
	}
	for i, x := range f.Worst {
		if i > 0 && len(x.Marks) == 0 {
			break // A plan without findings is drawn only if it is the first.
		}
		plan, err := fault.ParsePlayedPlan(x.Header.Plan)
		if err != nil {
			continue // The checker "complete" has reported the unreadable plan.
		}
		r.Timelines = append(r.Timelines, x.timeline(f.Config.Tier, plan))
	}
}
