package check

import (
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

const (
	// perCall is how many scripts a node runs for a call at most that waits for
	// nothing: an acquire and its release, and again where the votes were split; a place in a
	// queue, taken and left; a token written back; what was lost, sent again.
	perCall = 16
	// perBeat is how many for each client in a beat: those who wait look once, and
	// repeat what was not answered.
	perBeat = 4
	// longestBeat is the longest pause of one who waits without a quorum.
	longestBeat = 100 * time.Millisecond
)

// cost is C4: what a node has to do is bounded by the calls that clients make, and by
// time, whatever they wait for.
func (r run) cost() Result {
	var found findings
	calls := 0
	for _, c := range r.of(history.Hold, history.Try, history.Fault) { // who was killed in a call has not recorded it
		calls += max(1, c.Set)
	}
	clients, beat := r.plan.Clients, min(longestBeat, max(r.plan.TTL/10, 1))
	loads := r.of(history.Load) // none where it is not claimed
	for _, l := range loads {
		took := l.Return - l.Call
		most := int64(perCall*(calls+clients)) + int64(perBeat*clients)*int64(took/beat+1)
		if l.Value > most && len(l.Nodes) > 0 {
			found.add(TooMuch, about(l), "node %d had to run %d scripts within %v, for %d calls of %d clients: at most %d are allowed",
				l.Nodes[0], l.Value, took, calls, clients, most)
		}
	}
	if r.Cost && len(loads) == 0 {
		found.add(Missing, nil, "no record says what the nodes had to do")
	}
	return found.into(Result{Name: "cost", Claim: C4, Waived: !r.Cost, Checked: len(loads)})
}
