package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
)

// complete says that the history is whole: its plan and all its lines could be read, its
// records make sense, and the last phase has one for each name of the plan. If not, the
// verdict is Unknown: what is missing may be what the other checkers look for.
func (r run) complete(planErr, broken error) Result {
	var found findings
	if planErr != nil {
		found.add(Missing, nil, "the plan of the history cannot be read: %v", planErr)
	}
	if broken != nil {
		found.add(Missing, nil, "the history ends early: %v", broken)
	}
	for _, rec := range r.records {
		if why := senseless(rec); why != "" {
			found.add(Missing, about(rec), "a record makes no sense, %s: %+v", why, rec)
		}
	}
	once := func(kind history.Kind, names []string, format string) {
		counts := map[string]int{}
		for _, rec := range r.of(kind) {
			counts[rec.Name]++
		}
		for _, name := range names {
			if counts[name] != 1 {
				found.add(Missing, nil, format, counts[name], name)
				found[len(found)-1].Name = name
			}
		}
	}
	if !r.interrupted() {
		recovers, finals := stage.Expect(r.plan)
		once(history.Recover, recovers, "%d records say whether %s could be had in the end, and 1 should")
		once(history.Final, finals, "%d records have the final value of %s, and 1 should")
	}
	return found.into(Result{Name: "complete", Checked: len(r.records)})
}

// interrupted says whether the run was ended early. What its last phase had found by then
// counts, but it is not claimed that there was nothing more to find.
func (r run) interrupted() bool {
	return slices.ContainsFunc(r.records, func(rec history.Record) bool { return rec.Kind == history.Interrupt })
}

// The kinds that a checker of this version knows: those that are about a lock, and the others.
var (
	named = []history.Kind{
		history.Hold, history.Try, history.Read, history.Write, history.Recover, history.Leftover, history.Final, history.Visit,
		history.Candidacy,
	}
	unnamed = []history.Kind{history.Fault, history.Node, history.Event, history.Load, history.Interrupt}
)

// senseless says why a record cannot be true.
func senseless(r history.Record) string {
	answered := r.Outcome == history.OK || r.Outcome == history.Fail
	switch {
	case !slices.Contains(named, r.Kind) && !slices.Contains(unnamed, r.Kind):
		return "its kind is unknown"
	case slices.Contains(named, r.Kind) && r.Name == "":
		return "it has no name"
	case r.Call < 0, r.Return != 0 && r.Return < r.Call:
		return "it returned before it was called"
	case r.Kind == history.Hold && r.End < r.Return:
		return "it ended before it began"
	case r.Kind == history.Hold && r.Freed != 0 && r.Freed < r.End:
		return "it was freed before it ended"
	case r.Kind == history.Hold && r.How != history.Released && r.How != history.Lost && r.How != history.Crashed:
		return "how it ended is unknown"
	case r.MinHold < 0, r.Acquired > r.Return:
		return "its MinHold is below 0, or begins after its lock was granted"
	case r.Mode != history.Exclusive && r.Mode != history.Shared && r.Mode != history.Permit:
		return "its mode is unknown"
	case (r.Mode == history.Permit) != (r.Permits > 0):
		return "it is a permit of none, or none of some"
	case (r.Kind == history.Read || r.Kind == history.Write || r.Kind == history.Try) && !answered && r.Outcome != history.Unknown:
		return "its outcome is none of the three"
	case (r.Kind == history.Recover || r.Kind == history.Visit || r.Kind == history.Candidacy) && !answered:
		return "its outcome is none of the two"
	case r.Kind == history.Load && len(r.Nodes) != 1:
		return "it is not about one node"
	}
	return ""
}

// recovery is C3 in the end: after all was healed every name could be had again, within
// the bound of the plan.
func (r run) recovery() Result {
	var found findings
	last := r.of(history.Recover)
	for _, l := range last {
		bound := stage.Bound(stage.ForName(r.plan, l.Name))
		switch took := l.Return - l.Call; {
		case l.Outcome != history.OK:
			found.add(Stuck, about(l), "%s could not be had within %v after all was healed: %s", l.Name, took, l.Text)
		case r.hasPlan && took > bound:
			found.add(Stuck, about(l), "%s was had %v after all was healed; the bound is %v", l.Name, took, bound)
		}
	}
	return found.into(Result{Name: "recovery", Claim: C3, Waived: r.interrupted() && len(found) == 0, Checked: len(last)})
}

// leftovers is the rest of C3: no key of ours was left on a node when all was released.
func (r run) leftovers() Result {
	var found findings
	for _, key := range r.of(history.Leftover) {
		text := fmt.Sprintf("the key %q was left, and nobody holds it", key.Name)
		if r.plan.Leases && key.Text != "" {
			text += fmt.Sprintf(": %s (nodes %v)", key.Text, key.Nodes)
		}
		found.add(Left, about(key), "%s", text)
	}
	return found.into(Result{Name: "leftovers", Claim: C3, Waived: r.interrupted() && len(found) == 0, Checked: len(found)})
}

const (
	// perCall is how many scripts a node runs for a call at most that waits for
	// nothing: an acquire and its release, and again where the votes were split; a place in a
	// queue, taken and left; a token written back; what was lost, sent again.
	perCall = 16
	// perRetry is how many for a Resume that the client repeats: the request, its release, and that again for a late grant.
	perRetry = 3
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
	if !r.hasPlan {
		return found.into(Result{Name: "cost", Claim: C4, Waived: true})
	}
	calls := 0
	retries := 0
	for _, c := range r.of(history.Hold, history.Try, history.Fault) { // who was killed in a call has not recorded it
		calls += max(1, c.Set)
		retries += c.Retries
	}
	clients, beat := r.plan.Clients, min(longestBeat, max(r.plan.TTL/10, 1))
	loads := r.of(history.Load) // none where it is not claimed
	for _, l := range loads {
		took := l.Return - l.Call
		most := int64(perCall*(calls+clients)+perRetry*retries) + int64(perBeat*clients)*int64(took/beat+1)
		if l.Value > most && len(l.Nodes) > 0 {
			found.add(TooMuch, about(l),
				"node %d had to run %d scripts within %v, for %d calls and %d repeated Resumes of %d clients: at most %d are allowed",
				l.Nodes[0], l.Value, took, calls, retries, clients, most)
		}
	}
	if r.Cost && len(loads) == 0 {
		found.add(Missing, nil, "no record says what the nodes had to do")
	}
	return found.into(Result{Name: "cost", Claim: C4, Waived: !r.Cost, Checked: len(loads)})
}
