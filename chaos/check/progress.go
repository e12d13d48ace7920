package check

import (
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/history"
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
	calls = slices.DeleteFunc(calls, r.wasRefusedForItsTTL)
	for _, group := range splitOffLongLocks(calls) {
		ofGroup := r.forName(group[0].Name)
		if eachCall {
			found = append(found, ofGroup.judgeCalls(group)...)
		}
		// Only judgeNames sees tries that keep each other from a free name. It knows no reservations.
		if len(found) == 0 && !hasSets {
			found = ofGroup.judgeNames(group)
		}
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
