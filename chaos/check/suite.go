package check

import (
	"io"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
)

// Summary is what all checkers say of one history.
type Summary struct {
	Verdict Verdict  `json:"verdict"` // on the run: what is waived does not count
	Results []Result `json:"results"`
	Stats   Stats    `json:"-"`
}

// Records judges a history. Floors are what the run must have tried; a run of many has
// none, and their tallies are compared together.
func Records(h history.Header, records []history.Record, floors Tally) Summary {
	return judge(h, records, floors, nil)
}

// Read judges a history from a file. What is behind a line that cannot be read
// makes the verdict Unknown at best; there is an error only without a header, and for a
// history beyond the limits.
func Read(r io.Reader, floors Tally) (history.Header, Summary, error) {
	h, records, err := history.ReadAll(r)
	if h == (history.Header{}) {
		return h, Summary{}, err
	}
	return h, judge(h, records, floors, err), nil
}

// run is a history. The checkers are its methods.
type run struct {
	history.Header
	plan    fault.Plan
	hasPlan bool             // If the plan could not be read, no bound that follows from it is checked.
	records []history.Record // as they were written down: a hold when it has ended
	keyLife time.Duration    // how long a key lives at most that nobody renews
}

func keyLife(p fault.Plan) time.Duration { return stage.KeyTTL(p) * 11 / 10 }

// judge is told by broken why the rest of the history could not be read.
func judge(h history.Header, records []history.Record, floors Tally, broken error) Summary {
	plan, planErr := fault.ParsePlayedPlan(h.Plan)
	r := run{Header: h, plan: plan, hasPlan: planErr == nil, records: records, keyLife: keyLife(plan)}
	promised := r.whileSafe()
	sum := Summary{Verdict: True, Stats: r.stats()}
	sum.Results = []Result{
		promised.overlap(), promised.tokens(), r.store(), promised.model(), r.recovery(), r.leftovers(), r.progress(), r.cost(),
		r.complete(planErr, broken), coverage(sum.Stats.Tally, floors),
	}
	if r.isSimulation() && plan.Work != fault.MaintenanceWork {
		sum.Results = append(sum.Results, r.kept())
	}
	if r.isSimulation() && plan.LongTTL > 0 {
		sum.Results = append(sum.Results, r.told())
	}
	if sum.Stats.MinHolds > 0 {
		sum.Results = append(sum.Results, promised.minHold())
	}
	if r.hasPlan && plan.Work == fault.LeaderWork {
		sum.Results = append(sum.Results, r.leader(), r.reconnect())
	}
	if r.hasPlan && plan.Work == fault.MaintenanceWork {
		sum.Results = append(sum.Results, r.maintenance())
	}
	for _, result := range sum.Results {
		if !result.Waived {
			sum.Verdict = sum.Verdict.And(result.Verdict)
		}
	}
	return sum
}

// of are the records of some kinds, in a slice of their own.
func (r run) of(kinds ...history.Kind) (list []history.Record) {
	for _, rec := range r.records {
		if slices.Contains(kinds, rec.Kind) {
			list = append(list, rec)
		}
	}
	return list
}

// byName has a list for each name.
func byName(records []history.Record) (lists [][]history.Record) {
	names := map[string][]history.Record{}
	for _, r := range records {
		names[r.Name] = append(names[r.Name], r)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		lists = append(lists, names[name])
	}
	return lists
}

// Result of the checker with this name.
func (s Summary) Result(name string) Result {
	for _, r := range s.Results {
		if r.Name == name {
			return r
		}
	}
	return Result{Name: name}
}

// Claim is the verdict on C1 to C4, and whether it is claimed for the history.
func (s Summary) Claim(c Claim) (v Verdict, claimed bool) {
	for _, r := range s.Results {
		if r.Claim == c && !r.Waived {
			if !claimed {
				v, claimed = True, true
			}
			v = v.And(r.Verdict)
		}
	}
	return v, claimed
}

// Violations are everything that breaks a rule, waived or not: what a control that
// must be caught is caught by.
func (s Summary) Violations() (list []Finding) {
	for _, r := range s.Results {
		for _, f := range r.Findings {
			if f.Verdict() == False {
				list = append(list, f)
			}
		}
	}
	return list
}

// Kinds are those of some findings, each once.
func Kinds(list []Finding) (kinds []Kind) {
	for _, f := range list {
		if !slices.Contains(kinds, f.Kind) {
			kinds = append(kinds, f.Kind)
		}
	}
	return kinds
}
