package check

import (
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/history"
)

// progress checks C3 for the calls of a run, in two parts. judgeCalls checks that each caller was served in time and in
// turn. judgeNames checks only that some client got a free name. judgeCalls is skipped for other lock implementations,
// and for histories of versions that recorded too little. progress_bounds.go has the bounds.
func (r run) progress() Result {
	calls := r.recordsOf(history.Hold, history.Try, history.Visit)
	eachCall := r.claimsEachCall()
	hasSets := slices.ContainsFunc(calls, func(c history.Record) bool { return c.Set > 0 })
	var found findings
	if !r.Progress || !r.hasPlan || hasSets && !eachCall {
		return found.into(Result{Name: "progress", Claim: C3, Waived: true})
	}
	calls = slices.DeleteFunc(calls, r.wasRefusedForItsTTL)
	for _, part := range splitOffLongLocks(calls) {
		ofPart := r.forName(part[0].Name)
		if eachCall {
			found = append(found, ofPart.judgeCalls(part)...)
		}
		// Only judgeNames detects tries that keep each other from a free name. It cannot judge sets, because it does
		// not allow for their reservations.
		if len(found) == 0 && !hasSets {
			found = ofPart.judgeNames(part)
		}
	}
	return found.into(Result{Name: "progress", Claim: C3, Checked: len(calls)})
}

// claimsEachCall reports whether a history promises progress to each call. A history without a RoundTrip does so only
// if it was written by hand, which an empty Lock indicates. The tier "nodes" is an exception, because earlier versions
// of chaos.Judge left Lock empty if the Subject had no Name.
func (r run) claimsEachCall() bool {
	byHand := r.Lock == "" && r.plan.Tier != "nodes"
	return r.RoundTrip > 0 || byHand
}

// isSimulation says whether a history is that of this library in simulated time. In real time a healthy node may miss
// its timeout just because the machine is busy, and other locks promise less.
func (r run) isSimulation() bool {
	return r.hasPlan && r.RoundTrip > 0 && (r.plan.Tier == "sim" || r.plan.Tier == "stack")
}

// wasRefusedForItsTTL says whether a call was refused because its TTL is above the MaxTTL. That happens only in
// the histories of older clients, which Recheck must still judge rightly.
func (r run) wasRefusedForItsTTL(c history.Record) bool {
	return c.Kind == history.Try && c.Granted == 0 && len(r.plan.TTLs) > 0 && strings.Contains(c.Text, "above the MaxTTL")
}

// maxFindings is the number of findings at which progress stops, since each may take a pass over the calls of its name.
const maxFindings = 100
