package check

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// call is a Hold or a Try, with the times that matter to other callers.
type call struct {
	history.Record
	// served is when the call was granted or gave up.
	served time.Duration
	// gone is when the call stopped blocking other calls.
	gone time.Duration
}

// waits says whether the call may stand in the queues.
func (c *call) waits() bool { return !c.Once }

func (c *call) uses(f fault.Feature) bool { return slices.Contains(c.Features, string(f)) }

// callJudge judges each call for the times at which its client can count on a majority. It
// does so twice: by tight bounds where no fault has any effect, and by wider ones throughout.
type callJudge struct {
	run
	timing
	health health
	// names has the sorted names that the calls ask for.
	names []string
	steps budget
	found findings
}

// judgeCalls is the part of progress that is about each call.
func (r run) judgeCalls(records []history.Record) findings {
	j := &callJudge{run: r, timing: r.timing(), steps: maxSteps}
	j.health = r.health(j.timing, &j.steps)
	calls := j.callsByName(records)
	j.names = slices.Sorted(maps.Keys(calls))
	calm := j.newView(calls, j.calm(), func(int) []interval { return j.health.calm })
	nearFault := j.newView(calls, j.nearFault(), j.health.majority)
	distinct := j.distinct(calls)
	for _, d := range j.demands(distinct) {
		if !calm.leftIdle(d) {
			nearFault.leftIdle(d)
		}
	}
	for _, c := range distinct {
		if len(j.found) >= maxFindings {
			return j.found
		}
		if calm.judge(c) {
			nearFault.judge(c)
		}
	}
	if len(j.found) == 0 && j.isSimulation() {
		j.findUnbrokenTies(distinct)
		j.judgeFailOnNoQuorum(distinct)
		calm.findIdleJoinedSets(distinct)
		for _, name := range j.names {
			j.findUnfairOrder(calls[name])
		}
	}
	if j.steps < 0 {
		j.found.add(Undecided, nil, "cannot check each call individually, because too many calls and faults overlap")
	}
	return j.found
}

// callsByName returns the calls for each name, in the order in which they were made.
func (j *callJudge) callsByName(records []history.Record) map[string][]*call {
	calls := make(map[string][]*call)
	for _, rec := range records {
		c := &call{Record: rec, served: cmp.Or(rec.Granted, rec.Return), gone: j.gone(rec)}
		c.Once = c.Once || rec.Kind == history.Visit
		names := []string{rec.Name}
		if rec.Kind == history.Try && len(rec.Names) > 0 { // Only a set that was granted has a record for each name.
			names = rec.Names
		}
		for _, name := range names {
			calls[name] = append(calls[name], c)
		}
	}
	for _, list := range calls {
		slices.SortStableFunc(list, func(a, b *call) int { return cmp.Compare(a.Call, b.Call) })
	}
	return calls
}

// distinct returns each call once. A set is listed under each of its names, so only its first name is used.
func (j *callJudge) distinct(calls map[string][]*call) (list []*call) {
	for _, name := range j.names {
		for _, c := range calls[name] {
			if len(c.Names) == 0 || c.Names[0] == name {
				list = append(list, c)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *call) int { return cmp.Compare(a.Call, b.Call) })
	return list
}

// gone returns the time by which the keys of a call have left the nodes and the waiters must have noticed.
func (j *callJudge) gone(c history.Record) time.Duration {
	// Nobody is told of a key that expires, and the clock of its node may be slow.
	unnoticed := j.heartbeat + time.Duration(2*j.plan.Drift*float64(j.ttl))
	if c.Mode == history.Permit {
		unnoticed = max(unnoticed, permitExpiry)
	}
	released := max(c.Return, c.End, c.Freed) + j.minHoldLeft(c)
	switch {
	case strings.Contains(c.Text, workload.ErrDetached.Error()):
		return released + j.keyLife + unnoticed
	case c.Kind != history.Hold:
		return released
	case c.How == history.Lost && contains(j.health.calm, interval{c.Return, released}):
		// No fault had any effect, so the hold simply ran out of time.
		return released + unnoticed
	case failedAfterForcedUnlock(c) && contains(j.health.calm, interval{c.Return, released}):
		// The keys were already deleted. The race may have split the handoff, which the next poll resolves.
		return released + unnoticed + j.nodeTimeout
	case c.How != history.Released || c.Text != "":
		// The release may not have reached all nodes.
		return released + j.keyLife + unnoticed
	case slices.Contains(c.Features, string(fault.DetachFeature)) && !contains(j.health.noClientFault, interval{c.Return, released}):
		// The process that resumed the lock may not reach all nodes.
		return released + j.keyLife + unnoticed
	case c.MinHold > 0:
		return released + unnoticed
	}
	return released
}

// failedAfterForcedUnlock reports whether the Unlock of a hold raced with a forced unlock and returned an error.
func failedAfterForcedUnlock(hold history.Record) bool {
	unlockFailed := hold.How == history.Released && hold.Text != ""
	return unlockFailed && slices.Contains(hold.Features, string(fault.ForceUnlockFeature))
}

// view judges the calls of a history by one set of bounds, at the times when those bounds apply.
type view struct {
	*callJudge
	bounds
	// applies returns the times at which the bounds hold for a client.
	applies func(client int) []interval
	indexes map[string]*callIndex
}

func (j *callJudge) newView(calls map[string][]*call, b bounds, applies func(client int) []interval) *view {
	v := &view{callJudge: j, bounds: b, applies: applies, indexes: make(map[string]*callIndex)}
	for name, list := range calls {
		v.indexes[name] = newCallIndex(list, b, j.health)
	}
	return v
}

// judge reports whether a try was answered rightly or a waiter was served in turn, and adds one finding if not.
func (v *view) judge(c *call) (ok bool) {
	if !c.waits() {
		return !v.refusedWithoutCause(c)
	}
	for _, s := range endingAfter(v.applies(c.Client), c.Call) {
		if s.from >= c.served || !v.steps.spend(1) {
			break
		}
		wait := interval{max(s.from, c.Call), min(s.to, c.served)}
		if c.Set > 0 && v.starved(c, wait) {
			return false
		}
		if c.Set == 0 && v.overtaken(c, wait) {
			return false
		}
	}
	return true
}

// overtaken reports whether a much later call got what a waiter wanted.
func (v *view) overtaken(c *call, wait interval) bool {
	// The end of the wait is not judged. Two permits that are granted together may arrive in either order, and a call
	// that gives up leaves the queues before it returns.
	if c.Mode == history.Permit || c.Kind == history.Try || wait.to < c.served {
		wait.to -= v.grant
	}
	l := v.indexes[c.Name]
	later := l.order.overtaker(c.Mode, wait.from, v.bounds)
	if later == nil {
		return false
	}
	if c.Mode == history.Permit && touches(l.splits, interval{later.served, later.served + 1}) {
		// The waiter's own permit may have been split among callers.
		wait.to -= v.permitSplit
	}
	if later.served >= wait.to || v.toleratesLostTurn(c, wait, later.served) {
		return false
	}
	v.found.add(Overtaken, about(c.Record, later.Record),
		"%s: %s could reach a quorum and waited from %v to %v, but was overtaken by %s, whose call started %v "+
			"later and acquired the lock at %v (a call may overtake a waiter only if it starts at most %v later)",
		c.Name, who(c.Record), c.Call, c.served, who(later.Record), later.Call-c.Call, later.served, v.order)
	return true
}

// nodeTimeoutText is how the error of a call says that a node has not answered in time.
const nodeTimeoutText = "no answer within the node timeout"

// refusedWithoutCause reports whether a try failed although the other holders and callers left room for it.
func (v *view) refusedWithoutCause(c *call) bool {
	during := interval{c.Call, c.Return + 1}
	cutShort := c.Return >= v.plan.Duration
	if c.Kind != history.Try || c.Granted > 0 || cutShort || !contains(v.applies(c.Client), during) {
		return false
	}
	// In real time a healthy node may miss its timeout just because the machine is busy.
	mayTimeOut := v.roundTrip >= v.nodeTimeout
	if mayTimeOut && strings.Contains(c.Text, nodeTimeoutText) {
		return false
	}
	for _, name := range v.namesOf(c) {
		if !v.steps.spend(1) || touches(v.indexes[name].crowded[c.Mode], during) {
			return false
		}
	}
	v.found.add(Idle, about(c.Record),
		"%s was available and %s could reach a quorum, but its non-blocking call failed at %v: %s",
		c.Name, who(c.Record), c.Return, c.Text)
	return true
}
