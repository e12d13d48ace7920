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

// found is what a seed finds on the tier of a control. Its plan is without what may break C1 with any
// library, and its clients take exclusive locks unless the control is about others.
func found(t *testing.T, c controls.Control, seed uint64) []check.Kind {
	p := sim.Plan(seed)
	if c.Search == "stack" {
		p = sim.StackPlan(seed)
	}
	p.Work = ""
	p.Faults = slices.DeleteFunc(p.Faults, func(f fault.Fault) bool { return !f.Kind.Inside() })
	if change := changes[c.Name]; change != nil {
		change(&p)
	}
	r := sim.Run(t, p)
	if r.Err != nil {
		t.Errorf("seed %d: %v", seed, r.Err)
	}
	return check.Kinds(check.Records(r.Header, r.Records, check.Tally{}).Violations())
}

func anyWork(p *fault.Plan) { *p = p.WithWork("any") }

// changes put on the controls that are options, and have that locked which it takes to find others.
var changes = map[string]func(*fault.Plan){
	"no restart guard":        func(p *fault.Plan) { p.Guard = false },
	"unfenced store":          func(p *fault.Plan) { p.Fencing = false },
	"fast nodes":              func(p *fault.Plan) { p.Rates = slices.Repeat([]float64{2}, p.Nodes) },
	"counter semaphore":       func(p *fault.Plan) { p.Work, p.Fencing = "permits", false },
	"readers without expiry":  func(p *fault.Plan) { p.Work = "shared" },
	"quarantine without end":  func(p *fault.Plan) { p.Work = "once" },
	"detached and forgotten":  anyWork,
	"inner handle forgotten":  anyWork,
	"TTL for Lease":           anyWork,
	"one queue for two names": anyWork,
}

// search tries seeds until one finds what has to be found: 250 at most, for 10 s.
func search(t *testing.T, c controls.Control) *report.Detection {
	var d report.Detection
	for began := time.Now(); !d.Found && d.Seeds < 250 && d.Took < 10*time.Second; d.Took = time.Since(began) {
		d.Seeds++
		by := found(t, c, uint64(d.Seeds))
		d.Found = slices.Contains(by, c.By) || c.By == check.Stuck && slices.Contains(by, check.Idle) // while the run goes on
	}
	return &d
}

// What the search takes for a finding is none in the library as it is. (More
// seeds are tried in the tests of the tiers.)
func TestSearchIsClean(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		for seed := range uint64(5) {
			if by := found(t, controls.Control{Search: tier}, seed+1); len(by) > 0 {
				t.Errorf("%s, seed %d: %v", tier, seed+1, by)
			}
		}
	}
}
