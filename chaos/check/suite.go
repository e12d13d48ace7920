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

// Summary contains the results of all checkers for a history.
type Summary struct {
	// Verdict combines the verdicts of all results that are not waived.
	Verdict Verdict  `json:"verdict"`
	Results []Result `json:"results"`
	Stats   Stats    `json:"-"`
}

// Records checks a history. floors specifies the coverage minimums. If the history is part of a series, pass a zero
// Tally and check the combined coverage of the series instead.
func Records(h history.Header, records []history.Record, floors Tally) Summary {
	r, planErr := newRun(h, records)
	return r.summary(floors, planErr, nil)
}

// Read reads a history from r and checks it. It returns an error only if the header cannot be read or the history
// exceeds the size limits. If a later line cannot be read, the verdict is Unknown, or False if a violation is found.
func Read(r io.Reader, floors Tally) (history.Header, Summary, error) {
	h, records, err := history.ReadAll(r)
	if h == (history.Header{}) {
		return h, Summary{}, err
	}
	recorded, planErr := newRun(h, records)
	return h, recorded.summary(floors, planErr, err), nil
}

// run is a history together with its parsed plan. The checkers are its methods.
type run struct {
	history.Header
	plan fault.Plan
	// hasPlan is false if the plan could not be read. The bounds that depend on the plan are not checked then.
	hasPlan bool
	// records is in the order of recording. A hold is recorded when it ends.
	records []history.Record
	// keyLife is the longest time that a key lives without renewal.
	keyLife time.Duration
	// stalls has the intervals in which the suite's process was waiting for the CPU.
	stalls []interval
	// writers has the exclusive holds that were downgraded; see acquisitionOf.
	writers map[downgrade]history.Record
	// tolerant makes the checkers accept minor timing findings; see Tolerant.
	tolerant bool
}

// newRun parses the plan of a history. The run can be checked even if there is an error.
func newRun(h history.Header, records []history.Record) (run, error) {
	plan, err := fault.ParsePlayedPlan(h.Plan)
	return run{
		Header: h, plan: plan, hasPlan: err == nil, records: records,
		keyLife: keyLife(plan), stalls: stallTimes(records), writers: downgradedWriters(records),
	}, err
}

func keyLife(p fault.Plan) time.Duration { return stage.KeyTTL(p) * 11 / 10 }

// summary runs all checkers that apply to a history. The errors say why its plan or a part of its records is missing.
func (r run) summary(floors Tally, planErr, readErr error) Summary {
	plan := r.plan
	guaranteed := r.truncateHoldsAtRisk()
	sum := Summary{Verdict: True, Stats: r.stats()}
	sum.Results = []Result{
		guaranteed.checkOverlap(), guaranteed.checkTokens(), r.checkStore(), guaranteed.checkLinearizable(),
		r.checkRecovery(), r.checkLeftovers(), r.checkProgress(), r.checkCost(),
		r.checkComplete(planErr, readErr), checkCoverage(sum.Stats.Tally, floors),
	}
	if r.isSimulation() && plan.Work != fault.MaintenanceWork {
		sum.Results = append(sum.Results, r.checkLocksKept())
	}
	if r.isSimulation() && plan.LongTTL > 0 {
		sum.Results = append(sum.Results, r.checkLossNotified())
	}
	if sum.Stats.MinHolds > 0 {
		sum.Results = append(sum.Results, guaranteed.checkMinHold())
	}
	if r.hasPlan && plan.Work == fault.LeaderWork {
		sum.Results = append(sum.Results, r.checkLeader(), r.checkReconnect())
	}
	if r.hasPlan && plan.Work == fault.MaintenanceWork {
		sum.Results = append(sum.Results, r.checkMaintenance())
	}
	for _, result := range sum.Results {
		if !result.Waived {
			sum.Verdict = sum.Verdict.And(result.Verdict)
		}
	}
	return sum
}

// recordsOf returns a new slice with the records of the given kinds.
func (r run) recordsOf(kinds ...history.Kind) (list []history.Record) {
	for _, rec := range r.records {
		if slices.Contains(kinds, rec.Kind) {
			list = append(list, rec)
		}
	}
	return list
}

// byName splits records into one list for each name. The lists are sorted by name.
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

// Result returns the result of the named checker. Its verdict is Unknown if that checker did not run.
func (s Summary) Result(name string) Result {
	for _, r := range s.Results {
		if r.Name == name {
			return r
		}
	}
	return Result{Name: name}
}

// Claim returns the verdict for a property, and reports whether the property applies to this history.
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

// Violations returns all findings that violate a property, including those from waived checks. They are used to
// determine whether a negative control was caught.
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

// Kinds returns the distinct kinds of the findings.
func Kinds(list []Finding) (kinds []Kind) {
	for _, f := range list {
		if !slices.Contains(kinds, f.Kind) {
			kinds = append(kinds, f.Kind)
		}
	}
	return kinds
}
