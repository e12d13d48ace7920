package probe

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/controls"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/sim"
)

// runSeed runs the random plan of a seed in the tier that c.Search names, and returns the kinds of
// violations found. Faults that could break mutual exclusion (C1) even in a correct library are removed from
// the plan.
func runSeed(t *testing.T, c controls.Control, seed uint64) []check.Kind {
	p := planOfSeed(c.Search, seed)
	p.Faults = slices.DeleteFunc(p.Faults, func(f fault.Fault) bool { return !f.Kind.Inside() })
	if change := planChanges[c.Name]; change != nil {
		change(&p)
	}
	r := sim.Run(t, p)
	if r.Err != nil {
		t.Errorf("seed %d: %v", seed, r.Err)
	}
	return check.Kinds(check.Records(r.Header, r.Records, check.Tally{}).Violations())
}

func planOfSeed(tier string, seed uint64) fault.Plan {
	if tier == "stack" {
		return sim.StackPlan(seed)
	}
	return sim.Plan(seed)
}

// planWith returns a change that replaces a plan with the plan of another seed that satisfies isWanted.
func planWith(isWanted func(fault.Plan) bool) func(*fault.Plan) {
	return func(p *fault.Plan) { *p = sim.FindPlan(p.Tier, 1000*p.Seed, isWanted) }
}

// faultFreePlanOf is planWith for a plan with the given workload, and without features or faults.
func faultFreePlanOf(work string) func(*fault.Plan) {
	return planWith(func(p fault.Plan) bool { return p.Work == work && len(p.Features)+len(p.Faults) == 0 })
}

// overloadFromManyProcesses replaces a plan with one in which at least twenty processes cause overload.
func overloadFromManyProcesses(p *fault.Plan) {
	for seed := 1000 * p.Seed; p.Work != fault.DeadlinesWork || p.Clients < 20*p.Share; seed++ {
		*p = sim.Plan(seed)
	}
	p.Features = []fault.Feature{fault.FairFeature} // Other calls would be demoted long before their deadlines.
}

func hasHolderThatNeverUnlocks(p fault.Plan) bool {
	return slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.Kind == fault.CloseClient && f.By >= time.Hour })
}

func anyWork(p *fault.Plan) { *p = p.WithWork("any") }

// withoutGuard turns the restart guard off. The nodes then have no MaxTTL that a fault could change.
func withoutGuard(p *fault.Plan) {
	p.Guard = false
	p.Faults = slices.DeleteFunc(p.Faults, func(f fault.Fault) bool { return f.Kind == fault.SetMaxTTL })
}

func hostedPlan(p *fault.Plan) { *p = sim.HostedPlan(p.Seed) }

// planChanges adapts the random plans for some controls. A change either switches on a control that is an
// option, or selects the workload that can reveal the bug.
var planChanges = map[string]func(*fault.Plan){
	"no restart guard":        withoutGuard,
	"unfenced store":          func(p *fault.Plan) { p.Fencing = false },
	"fast nodes":              func(p *fault.Plan) { p.Rates = slices.Repeat([]float64{2}, p.Nodes) },
	"counter semaphore":       func(p *fault.Plan) { p.Work, p.Fencing = "permits", false },
	"readers without expiry":  func(p *fault.Plan) { p.Work = "shared" },
	"quarantine without end":  func(p *fault.Plan) { *p = p.WithWork("once") },
	"detached and forgotten":  anyWork,
	"inner handle forgotten":  anyWork,
	"TTL for Lease":           anyWork,
	"one queue for two names": anyWork,

	"failover ends a wait":          hostedPlan,
	"stale token ends a wait":       hostedPlan,
	"closed connection fails a try": hostedPlan,

	"no short renewal":           planWith(func(p fault.Plan) bool { return p.Routine && p.LongTTL > 0 }),
	"hands over the whole lease": planWith(func(p fault.Plan) bool { return p.Leases }),

	"Close frees a held lock":  planWith(hasHolderThatNeverUnlocks),
	"Close hides a held lease": planWith(func(p fault.Plan) bool { return p.Leases && hasHolderThatNeverUnlocks(p) }),

	"reservations add up":      faultFreePlanOf(fault.NestedWork),
	"long first reservation":   faultFreePlanOf(fault.BankWork),
	"reservation without end":  faultFreePlanOf(fault.NestedWork),
	"only short reservations":  faultFreePlanOf(fault.LoopsWork),
	"reservations never grow":  faultFreePlanOf(fault.LoopsWork),
	"deadline ends every turn": faultFreePlanOf(fault.DeadlinesWork),
	"overload of one Locker":   overloadFromManyProcesses,
}

// search tries seeds until one catches the control. It gives up after 250 seeds or 10 s.
func search(t *testing.T, c controls.Control) *report.Detection {
	var d report.Detection
	for began := time.Now(); !d.Found && d.Seeds < 250 && d.Took < 10*time.Second; d.Took = time.Since(began) {
		d.Seeds++
		kinds := runSeed(t, c, uint64(d.Seeds))
		// A lock that is stuck only for a part of the run is reported as Idle.
		d.Found = slices.Contains(kinds, c.By) || c.By == check.Stuck && slices.Contains(kinds, check.Idle)
	}
	return &d
}
