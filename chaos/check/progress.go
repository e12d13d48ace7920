package check

import (
	"slices"

	"github.com/quorumlock/redlock/chaos/history"
)

// checkProgress checks liveness (C3) for the calls of a run, in two parts. checkEachCall verifies that each caller was
// served promptly and in order. checkEachLock verifies only that some client acquired a free lock. checkEachCall is
// skipped for other lock implementations, and for histories of versions that recorded too little. The bounds are in
// progress_bounds.go.
func (r run) checkProgress() Result {
	calls := r.recordsOf(history.Hold, history.Try, history.Visit)
	eachCall := r.guaranteesEachCall()
	hasSets := slices.ContainsFunc(calls, func(c history.Record) bool { return c.Set > 0 })
	var found findings
	if !r.Progress || !r.hasPlan || hasSets && !eachCall {
		return found.toResult(Result{Name: "progress", Claim: C3, Waived: true})
	}
	for _, part := range splitOffLongLocks(calls) {
		ofPart := r.forName(part[0].Name)
		if eachCall {
			found = append(found, ofPart.checkEachCall(part)...)
		}
		// Only checkEachLock detects non-blocking calls that keep each other from acquiring a free lock. It cannot
		// check sets, because it does not allow for their reservations.
		if len(found) == 0 && !hasSets {
			found = ofPart.checkEachLock(part)
		}
	}
	return found.toResult(Result{Name: "progress", Claim: C3, Checked: len(calls)})
}

// guaranteesEachCall reports whether progress must hold for each call. A history without a RoundTrip qualifies only if
// it was written by hand, which an empty Lock indicates.
func (r run) guaranteesEachCall() bool {
	return r.RoundTrip > 0 || r.Lock == ""
}

// isSimulation reports whether the history comes from this library in simulated time. In real time a healthy node may
// time out just because the machine is busy, and other lock implementations guarantee less.
func (r run) isSimulation() bool {
	return r.hasPlan && r.RoundTrip > 0 && (r.plan.Tier == "sim" || r.plan.Tier == "stack")
}

// maxFindings is the number of findings at which checkProgress stops, since each may take a pass over a lock's calls.
const maxFindings = 100
