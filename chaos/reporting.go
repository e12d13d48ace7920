package chaos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
)

// order is that of checkers in a report: those of the claims first.
var order = []string{"process", "overlap", "minhold", "told", "tokens", "store", "model", "maintenance", "kept", "progress", "leader", "reconnect", "recovery", "leftovers", "cost", "complete"}

// tier is the part of a report on a tier.
func (f *Found) tier() report.Tier {
	t := report.Tier{
		Name: string(f.Config.Tier), What: f.What, Unit: f.Unit, Runs: f.Runs,
		FirstSeed: f.Config.Seed, LastSeed: f.Config.Seed + uint64(max(f.Runs-1, 0)), Took: f.Took,
		Holds: f.Stats.Holds, Tries: f.Stats.Refused + f.Stats.Unanswered, Failpoints: f.Stats.Points,
		Faults: make(map[string]int), DoubleGrants: f.Grants, StaleWrites: f.Stale, Errors: f.Errors,
	}
	for kind, n := range f.Stats.Faults {
		t.Faults[string(kind)] = n
	}
	rank := func(name string) uint { return uint(slices.Index(order, name)) } // the others last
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

// Report enters the run into a report.
func (f *Found) Report(r *report.Report) {
	r.Tiers = append(r.Tiers, f.tier())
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
			break // one that is good is enough
		}
		plan, err := fault.ParsePlayedPlan(x.Header.Plan)
		if err != nil {
			continue // Complete has said so
		}
		width := max(6*plan.TTL, time.Second)
		window, why := report.Worst(x.Records, x.Marks, width)
		title := fmt.Sprintf("%s, seed %d", f.Config.Tier, x.Seed)
		if !x.Header.Leases {
			title += ", outside of the assumptions: C1 is not claimed"
		}
		r.Timelines = append(r.Timelines, report.Timeline{
			Title: title, Why: why, History: x.File, Replay: x.Replay,
			Window: window, Marks: x.Marks, Plan: plan, Records: x.Records,
		})
	}
}
