package check

import (
	"slices"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
)

// progress is C3 while a run goes on. It has two parts: judgeCalls asks whether each caller was
// served in time and in turn, and judgeNames only whether somebody got a free name. The second is
// all that is claimed of other locks, and of the histories of versions that recorded too little
// for the first. docs/chaos.md lists the bounds.
func (r run) progress() Result {
	calls := r.of(history.Hold, history.Try, history.Visit)
	eachCall := r.claimsEachCall()
	hasSets := slices.ContainsFunc(calls, func(c history.Record) bool { return c.Set > 0 })
	var found findings
	if !r.Progress || !r.hasPlan || hasSets && !eachCall {
		return found.into(Result{Name: "progress", Claim: C3, Waived: true})
	}
	if eachCall {
		found = r.judgeCalls(calls)
	}
	calls = slices.DeleteFunc(calls, r.hasNoRight)
	// Only judgeNames sees tries that keep each other from a free name. It knows no reservations.
	if len(found) == 0 && !hasSets {
		found = r.judgeNames(calls)
	}
	return found.into(Result{Name: "progress", Claim: C3, Checked: len(calls)})
}

// claimsEachCall says whether a history promises progress to each call. One without a round trip
// does so only if it was put together by hand, and so names no lock. That does not hold for the
// tier nodes, where earlier versions of chaos.Judge named no lock if the Subject had no Name.
func (r run) claimsEachCall() bool {
	byHand := r.Lock == "" && r.plan.Tier != "nodes"
	return r.RoundTrip > 0 || byHand
}

// hasNoRight says whether a call was refused because its TTL is above the MaxTTL. Until then it may
// have been in the way of others like any call.
func (r run) hasNoRight(c history.Record) bool {
	return c.Kind == history.Try && c.Granted == 0 && stage.TooLong(r.plan, c.Text)
}

// maxFindings is the number of findings at which progress stops, since each may take a pass over the calls of its name.
const maxFindings = 100
