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
	served time.Duration // when it was granted or gave up
	gone   time.Duration // from when on it is in nobody's way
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
	names  []string // of the history, in order
	steps  budget
	found  findings
}

// judgeCalls is the part of progress that is about each call.
func (r run) judgeCalls(records []history.Record) findings {
	j := &callJudge{run: r, timing: r.timing(), steps: maxSteps}
	j.health = r.health(j.timing, &j.steps)
	calls := j.callsByName(records)
	j.names = slices.Sorted(maps.Keys(calls))
	calm := j.newView(calls, j.calm(), func(int) []stretch { return j.health.calm })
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
		for _, name := range j.names {
			j.findUnfairOrder(calls[name])
		}
	}
	if j.steps < 0 {
		j.found.add(Undecided, nil, "too many calls and faults overlap to judge each call")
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

// distinct returns each call once. A set is listed under each of its names, and counts at the first.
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

// gone returns when the keys of a call have left the nodes, and waiters must know that.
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
	case c.How == history.Lost && contains(j.health.calm, stretch{c.Return, released}): // Its time was up.
		return released + unnoticed
	case c.How != history.Released || c.Text != "": // Not all nodes were told.
		return released + j.keyLife + unnoticed
	case slices.Contains(c.Features, string(fault.DetachFeature)) && !contains(j.health.noClientFault, stretch{c.Return, released}):
		return released + j.keyLife + unnoticed // The process that has resumed it may not reach all nodes.
	case c.MinHold > 0:
		return released + unnoticed
	}
	return released
}

// view is a history as it looks by one set of bounds.
type view struct {
	*callJudge
	bounds
	applies func(client int) []stretch // when these bounds hold for a client
	lines   map[string]*line
}

func (j *callJudge) newView(calls map[string][]*call, b bounds, applies func(client int) []stretch) *view {
	v := &view{callJudge: j, bounds: b, applies: applies, lines: make(map[string]*line)}
	for name, list := range calls {
		v.lines[name] = newLine(list, b, j.health)
	}
	return v
}

// judge reports whether a try was answered rightly or a waiter was served in turn, and adds one finding if not.
func (v *view) judge(c *call) (ok bool) {
	if !c.waits() {
		return !v.refusedForNothing(c)
	}
	for _, s := range endingAfter(v.applies(c.Client), c.Call) {
		if s.from >= c.served || !v.steps.spend(1) {
			break
		}
		wait := stretch{max(s.from, c.Call), min(s.to, c.served)}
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
func (v *view) overtaken(c *call, wait stretch) bool {
	// Of two permits that are granted together either may arrive first, and who gives up leaves before it returns.
	if c.Mode == history.Permit || c.Kind == history.Try || wait.to < c.served {
		wait.to -= v.grant
	}
	l := v.lines[c.Name]
	later := l.order.overtaker(c.Mode, wait.from, v.bounds)
	if later == nil {
		return false
	}
	if c.Mode == history.Permit && touches(l.splits, stretch{later.served, later.served + 1}) { // Its own permit may have been split.
		wait.to -= v.permitSplit
	}
	if later.served >= wait.to {
		return false
	}
	v.found.add(Overtaken, about(c.Record, later.Record), "%s: %s reached a majority and waited from %v to %v, and %s, who called %v later, was served at %v: %v are allowed",
		c.Name, who(c.Record), c.Call, c.served, who(later.Record), later.Call-c.Call, later.served, v.order)
	return true
}

// nodeTimeoutText is how the error of a call says that a node has not answered in time.
const nodeTimeoutText = "no answer within the node timeout"

// refusedForNothing reports whether a try failed though there was room for it beside all others who held or asked.
func (v *view) refusedForNothing(c *call) bool {
	during := stretch{c.Call, c.Return + 1}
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
		if !v.steps.spend(1) || touches(v.lines[name].crowded[c.Mode], during) {
			return false
		}
	}
	v.found.add(Idle, about(c.Record), "%s had room, and the try of %s, who reached a majority, failed at %v: %s", c.Name, who(c.Record), c.Return, c.Text)
	return true
}
