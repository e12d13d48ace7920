package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
)

// checkComplete checks that the plan and all lines of the history are readable, that each record is valid, and that the
// recovery phase has a record for each lock of the plan. Otherwise the verdict is Unknown, because the missing part may
// contain a violation.
func (r run) checkComplete(planErr, readErr error) Result {
	var found findings
	if planErr != nil {
		found.add(Missing, nil, "cannot parse the plan in the history header: %v", planErr)
	}
	if readErr != nil {
		found.add(Missing, nil, "cannot read the rest of the history: %v", readErr)
	}
	for _, rec := range r.records {
		if why := whyInvalid(rec); why != "" {
			found.add(Missing, recordList(rec), "invalid record (%s): %+v", why, rec)
		}
	}
	expectOneEach := func(kind history.Kind, names []string, format string) {
		counts := map[string]int{}
		for _, rec := range r.recordsOf(kind) {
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
		expectOneEach(history.Recover, recovers, "found %d recovery records for %s, expected 1")
		expectOneEach(history.Final, finals, "found %d final-value records for %s, expected 1")
	}
	return found.toResult(Result{Name: "complete", Checked: len(r.records)})
}

// interrupted reports whether the run was stopped early. Findings from its recovery phase still count, but their
// absence proves nothing.
func (r run) interrupted() bool {
	return slices.ContainsFunc(r.records, func(rec history.Record) bool { return rec.Kind == history.Interrupt })
}

// These are the kinds of records that this version knows, divided by whether a record must have a Name.
var (
	namedKinds = []history.Kind{
		history.Hold, history.Try, history.Read, history.Write, history.Recover, history.Leftover, history.Final, history.Visit,
		history.Candidacy,
	}
	unnamedKinds = []history.Kind{history.Fault, history.Node, history.Event, history.Load, history.Stall, history.Interrupt}
)

// holdEndings are the values of Record.How that this version knows.
var holdEndings = []string{history.Released, history.Lost, history.Crashed, history.Abandoned}

// whyInvalid returns the reason why a record is invalid, or "" if it is valid.
func whyInvalid(r history.Record) string {
	answered := r.Outcome == history.OK || r.Outcome == history.Fail
	switch {
	case !slices.Contains(namedKinds, r.Kind) && !slices.Contains(unnamedKinds, r.Kind):
		return "unknown kind"
	case slices.Contains(namedKinds, r.Kind) && r.Name == "":
		return "missing name"
	case r.Call < 0, r.Return != 0 && r.Return < r.Call:
		return "call time is negative or after the return time"
	case r.Opened != 0 && (r.Opened < r.Call || r.Opened > grantTime(r)):
		return "opening time is outside the call"
	case r.Failed != 0 && (r.Kind != history.Try || r.Failed < r.Call || r.Failed > r.Return):
		return "failure time is outside a failed call"
	case r.Kind == history.Hold && r.End < r.Return:
		return "hold ends before it starts"
	case r.Kind == history.Hold && r.Freed != 0 && r.Freed < r.End:
		return "Unlock returns before the hold ends"
	case r.Kind == history.Hold && !slices.Contains(holdEndings, r.How):
		return "unknown value in the \"how\" field"
	case r.MinHold < 0, r.Acquired > r.Return:
		return "MinHold is negative or starts after the lock was granted"
	case r.Mode != history.Exclusive && r.Mode != history.Shared && r.Mode != history.Permit:
		return "unknown mode"
	case (r.Mode == history.Permit) != (r.Permits > 0):
		return "mode is inconsistent with the number of permits"
	case (r.Kind == history.Read || r.Kind == history.Write || r.Kind == history.Try) && !answered && r.Outcome != history.Unknown:
		return "outcome must be ok, fail or unknown"
	case (r.Kind == history.Recover || r.Kind == history.Visit || r.Kind == history.Candidacy) && !answered:
		return "outcome must be ok or fail"
	case r.Kind == history.Load && len(r.Nodes) != 1:
		return "a load record must refer to exactly one node"
	}
	return ""
}

// checkRecovery checks liveness (C3): after all faults were healed, every lock could be acquired within the plan's time
// limit.
func (r run) checkRecovery() Result {
	var found findings
	recoveries := r.recordsOf(history.Recover)
	for _, l := range recoveries {
		bound := stage.Bound(stage.ForName(r.plan, l.Name))
		switch took := l.Return - l.Call; {
		case l.Outcome != history.OK:
			found.add(Stuck, recordList(l), "%s could not be acquired within %v after all faults were healed: %s", l.Name, took, l.Text)
		case r.hasPlan && took > bound:
			found.add(Stuck, recordList(l), "%s took %v to acquire after all faults were healed (limit %v)", l.Name, took, bound)
		default:
			continue
		}
		r.excuseIfStalled(found, interval{l.Call, l.Return})
	}
	return found.toResult(Result{Name: "recovery", Claim: C3, Waived: r.interrupted() && len(found) == 0, Checked: len(recoveries)})
}

// checkLeftovers checks liveness (C3): the library left no key on a node after all locks were released.
func (r run) checkLeftovers() Result {
	var found findings
	for _, key := range r.recordsOf(history.Leftover) {
		text := fmt.Sprintf("key %q was left behind although no client holds the lock", key.Name)
		if r.plan.Leases && key.Text != "" {
			text += fmt.Sprintf(": %s (nodes %v)", key.Text, key.Nodes)
		} else if key.Text != "" && len(key.Nodes) == 0 {
			text += ": " + key.Text
		}
		found.add(Left, recordList(key), "%s", text)
		// The recovery phase records a key only after it has waited about this long for the key to disappear.
		waited := 2 * stage.Bound(r.plan)
		r.excuseIfStalled(found, interval{key.Call - waited, key.Call})
	}
	return found.toResult(Result{Name: "leftovers", Claim: C3, Waived: r.interrupted() && len(found) == 0, Checked: len(found)})
}

const (
	// scriptsPerCall limits the scripts that a node may run for one call, apart from waiting. It covers an acquire and
	// a release, both again after a split vote, joining and leaving a queue, writing back a token, and resending lost
	// requests.
	scriptsPerCall = 16
	// scriptsPerRetry limits the scripts for each retry of Resume. It covers the request, its release, and another
	// release after a late grant.
	scriptsPerRetry = 3
	// scriptsPerPoll limits the scripts per client and polling interval. A waiter polls once, and retries unanswered
	// requests.
	scriptsPerPoll = 4
	// longestPollInterval is the longest polling interval of a waiter that has no quorum.
	longestPollInterval = 100 * time.Millisecond
)

// checkCost checks server load (C4): the number of scripts that a node runs is bounded by the number of calls and the
// elapsed time, whatever the clients wait for.
func (r run) checkCost() Result {
	var found findings
	if !r.hasPlan {
		return found.toResult(Result{Name: "cost", Claim: C4, Waived: true})
	}
	calls := 0
	retries := 0
	// Each fault counts as a call, because a client that was killed during a call has not recorded that call.
	for _, c := range r.recordsOf(history.Hold, history.Try, history.Fault) {
		calls += max(1, c.Set)
		retries += c.Retries
	}
	clients, pollInterval := r.plan.Clients, min(longestPollInterval, max(r.plan.TTL/10, 1))
	if fault.NeedsSecondLocker(r.plan) {
		clients *= 2 // Each Locker polls the nodes and runs catch-ups, so the nodes see twice as many clients.
	}
	// A history has Load records only if Header.Cost is set.
	loads := r.recordsOf(history.Load)
	for _, l := range loads {
		took := l.Return - l.Call
		limit := int64(scriptsPerCall*(calls+clients)+scriptsPerRetry*retries) + int64(scriptsPerPoll*clients)*int64(took/pollInterval+1)
		if l.Value > limit && len(l.Nodes) > 0 && !r.toleratesLoad(l.Value, limit) {
			found.add(TooMuch, recordList(l),
				"node %d ran %d scripts in %v for %d calls and %d Resume retries from %d clients (limit %d)",
				l.Nodes[0], l.Value, took, calls, retries, clients, limit)
		}
	}
	if r.Cost && len(loads) == 0 {
		found.add(Missing, nil, "the history contains no server load records")
	}
	return found.toResult(Result{Name: "cost", Claim: C4, Waived: !r.Cost, Checked: len(loads)})
}
