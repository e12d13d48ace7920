package check

import (
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
)

// checkLeader checks liveness (C3) for elections: RunGracefully never returns before its context is cancelled, and a
// leader is elected within stage.Bound while no fault is active. Terms are recorded as holds, so checkOverlap and
// checkTokens verify that there is one leader at a time and that the tokens of successive terms increase.
func (r run) checkLeader() Result {
	var found findings
	candidacies := r.recordsOf(history.Candidacy)
	for _, c := range candidacies {
		if c.Outcome != history.OK {
			found.add(GaveUp, recordList(c), "%s: RunGracefully on %s returned at %v, before its context was cancelled: %s",
				c.Name, clientLabel(c), c.Return, c.Text)
		}
	}
	bound := stage.Bound(r.plan)
	for _, vacancy := range r.vacancies() {
		if r.Progress && vacancy.to-vacancy.from > bound {
			election := history.Record{Kind: history.Try, Name: stage.Names(r.plan)[0], Call: vacancy.from, Return: vacancy.to}
			found.add(Leaderless, recordList(election), "%s had no leader from %v to %v, although no fault was active (limit %v)",
				election.Name, vacancy.from, vacancy.to, bound)
			r.excuseIfStalled(found, vacancy)
		}
	}
	return found.toResult(Result{Name: "leader", Claim: C3, Checked: len(candidacies)})
}

// vacancies returns the intervals without a leader, excluding active faults and the plan's idle period (Rest).
func (r run) vacancies() []interval {
	restFrom, restTo := stage.Rest(r.plan)
	excused := []interval{{restFrom, restTo}, {r.plan.Duration, never}}
	for _, interrupt := range r.recordsOf(history.Interrupt) {
		excused = append(excused, interval{interrupt.Call, never})
	}
	for rec := range r.faults {
		// The extra nanosecond keeps the interval of an instant fault from being empty.
		excused = append(excused, interval{rec.Call, rec.Return + 1})
	}
	for _, t := range r.terms() {
		excused = append(excused, interval{t.Return, history.End(t)})
	}
	return outside(excused)
}

// terms returns the holds that were terms of a leader. It returns nil if the plan has no election.
func (r run) terms() []history.Record {
	if !r.hasPlan || r.plan.Work != fault.LeaderWork {
		return nil
	}
	election := stage.Names(r.plan)[0]
	return slices.DeleteFunc(r.recordsOf(history.Hold), func(h history.Record) bool { return h.Name != election })
}

// electedAfterFaults reports whether a term began after the end of the last fault.
func (r run) electedAfterFaults() bool {
	var last history.Record
	for rec := range r.faults {
		if rec.Return > last.Return {
			last = rec
		}
	}
	return slices.ContainsFunc(r.terms(), func(t history.Record) bool { return t.Return > last.Return })
}
