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
	// blocksUntil is when the call stopped blocking other calls.
	blocksUntil time.Duration
	// demotable contains the times at which a missed deadline may move the waiter behind all others. If the waiter keeps
	// its place, the interval is empty and starts at served.
	demotable interval
	// mayLapseEarly is true if the waiter gave up, and its queue entry may have expired a few round trips before that.
	mayLapseEarly bool
}

// waits reports whether the call is blocking, and may therefore join the queues.
func (c *call) waits() bool { return !c.Once }

func (c *call) uses(f fault.Feature) bool { return slices.Contains(c.Features, string(f)) }

// callChecker checks each call for the times at which its client can rely on a majority. It does so twice: with tight
// bounds while no fault has any effect, and with looser bounds throughout.
type callChecker struct {
	run
	timing
	health health
	// names has the sorted names that the calls ask for.
	names []string
	steps budget
	found findings
	// toleratedOvertaker is the only call that may overtake waiters just outside the bound in a tolerant run, or nil.
	toleratedOvertaker *call
}

// checkEachCall checks that each call was served promptly and in order.
func (r run) checkEachCall(records []history.Record) findings {
	cc := &callChecker{run: r, timing: r.timing(), steps: maxSteps}
	cc.health = r.health(cc.timing, &cc.steps)
	calls := cc.callsByName(records)
	cc.names = slices.Sorted(maps.Keys(calls))
	cc.markOverloadAllowances(calls)
	faultFree := cc.withBounds(calls, cc.faultFree(), func(int) []interval { return cc.health.faultFree })
	nearFault := cc.withBounds(calls, cc.nearFault(), cc.health.majority)
	distinct := cc.distinct(calls)
	for _, d := range cc.demands(distinct) {
		if !faultFree.findIdleLocks(d) {
			nearFault.findIdleLocks(d)
		}
	}
	for _, c := range distinct {
		if len(cc.found) >= maxFindings {
			return cc.found
		}
		if faultFree.checkCall(c) {
			nearFault.checkCall(c)
		}
	}
	if len(cc.found) == 0 && cc.isSimulation() {
		cc.findUnbrokenTies(distinct)
		cc.checkFailOnNoQuorum(distinct)
		faultFree.findIdleJoinedSets(distinct)
		for _, name := range cc.names {
			cc.findUnfairOrder(calls[name])
		}
	}
	if cc.steps < 0 {
		cc.found.add(Undecided, nil, "cannot check each call individually, because too many calls and faults overlap")
	}
	return cc.found
}

// callsByName returns the calls for each name, in the order in which they were made.
func (cc *callChecker) callsByName(records []history.Record) map[string][]*call {
	calls := make(map[string][]*call)
	for _, rec := range records {
		c := &call{Record: rec, served: grantTime(rec), blocksUntil: cc.blocksUntil(rec)}
		c.Once = c.Once || rec.Kind == history.Visit
		cc.excludeOpening(c)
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

// excludeOpening delays the start of a call by the time that redlock.New may have waited for a slow node or a catch-up.
// That time does not count as waiting for the lock.
func (cc *callChecker) excludeOpening(c *call) {
	if c.Opened <= c.Call || !touches(cc.health.slowOpening, interval{c.Call, c.Opened}) {
		return
	}
	delay := min(c.Opened-c.Call, openingTimeouts*cc.nodeTimeout)
	c.Call += delay
	if c.Timeout > 0 {
		c.Timeout = max(c.Timeout-delay, 1) // Zero would mean that the call has no deadline.
	}
}

// distinct returns each call once. A set is listed under each of its names, so only its first name is used.
func (cc *callChecker) distinct(calls map[string][]*call) (list []*call) {
	for _, name := range cc.names {
		for _, c := range calls[name] {
			if len(c.Names) == 0 || c.Names[0] == name {
				list = append(list, c)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *call) int { return cmp.Compare(a.Call, b.Call) })
	return list
}

// blocksUntil returns the time by which a call's keys have left the nodes and the waiters must have noticed.
func (cc *callChecker) blocksUntil(c history.Record) time.Duration {
	// Waiters are not notified when a key expires, and the node's clock may be slow.
	unnoticed := cc.heartbeat + time.Duration(2*cc.plan.Drift*float64(cc.ttl))
	if c.Mode == history.Permit {
		unnoticed = max(unnoticed, permitExpiry)
	}
	released := max(c.Return, c.End, c.Freed) + cc.minHoldLeft(c)
	switch {
	case strings.Contains(c.Text, workload.ErrDetached.Error()):
		return released + cc.keyLife + unnoticed
	case c.Kind != history.Hold:
		return released
	case c.How == history.Lost && contains(cc.health.faultFree, interval{c.Return, released}):
		// No fault had any effect, so the lock simply expired.
		return released + unnoticed
	case failedAfterForcedUnlock(c) && contains(cc.health.faultFree, interval{c.Return, released}):
		// The keys were already deleted. The race may have split the handoff, which the next poll resolves.
		return released + unnoticed + cc.nodeTimeout
	case c.How != history.Released || c.Text != "":
		// The release may not have reached all nodes.
		return released + cc.keyLife + unnoticed
	case slices.Contains(c.Features, string(fault.DetachFeature)) && !contains(cc.health.noClientFault, interval{c.Return, released}):
		// The process that resumed the lock may not reach all nodes.
		return released + cc.keyLife + unnoticed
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

// boundsChecker checks the calls of a history against one set of bounds, at the times when those bounds apply.
type boundsChecker struct {
	*callChecker
	bounds
	// applies returns the times at which the bounds hold for a client.
	applies func(client int) []interval
	indexes map[string]*callIndex
	// permitsNeeded caches the results of permitsNeededAt.
	permitsNeeded map[*call]int
}

func (cc *callChecker) withBounds(calls map[string][]*call, b bounds, applies func(client int) []interval) *boundsChecker {
	bc := &boundsChecker{callChecker: cc, bounds: b, applies: applies, indexes: make(map[string]*callIndex)}
	bc.permitsNeeded = make(map[*call]int)
	for name, list := range calls {
		bc.indexes[name] = newCallIndex(list, bc.rejoinsDuringHandoffs(name, calls), b, cc.health)
	}
	return bc
}

// checkCall reports whether a non-blocking call got the correct result or a waiter was served in order. If not, it adds
// one finding.
func (bc *boundsChecker) checkCall(c *call) (ok bool) {
	if !c.waits() {
		return !bc.findSpuriousFailure(c)
	}
	for _, s := range endingAfter(bc.applies(c.Client), c.Call) {
		if s.from >= c.demotable.from || !bc.steps.spend(1) {
			break
		}
		wait := interval{max(s.from, c.Call), min(s.to, c.demotable.from)}
		if c.Set > 0 && bc.findStarvedSet(c, wait) {
			return false
		}
		if c.Set == 0 && bc.findOvertaker(c, wait) {
			return false
		}
	}
	return true
}

// findOvertaker adds a finding and returns true if a much later call acquired the lock before the waiter c.
func (bc *boundsChecker) findOvertaker(c *call, wait interval) bool {
	// The end of the wait is not checked. Two permits that are granted together may arrive in either order, and a call
	// that gives up leaves the queues before it returns.
	if c.Mode == history.Permit || wait.to < c.served {
		wait.to -= bc.grant
	} else if c.gaveUp() {
		wait.to -= bc.leavesQueuesWithin(c)
	}
	if c.Failed > 0 {
		// The client no longer waits while it closes its Locker, which an unresponsive node delays by two node timeouts.
		wait.to = min(wait.to, c.Failed-bc.leavesQueuesWithin(c))
	}
	index := bc.indexes[c.Name]
	later := bc.firstUnexplainedOvertaker(c, wait)
	if later == nil {
		return false
	}
	if c.Mode == history.Permit && touches(index.splits, interval{later.served, later.served + 1}) {
		// The waiter's own permit may have been split among callers.
		wait.to -= bc.permitSplit
	}
	if later.served >= wait.to || bc.toleratesLostTurn(c, wait, later.served) || bc.toleratesNarrowOvertaking(c, wait, later) {
		return false
	}
	bc.found.add(Overtaken, recordList(c.Record, later.Record),
		"%s: %s could reach a quorum and waited from %v to %v, but was overtaken by %s, whose call started %v "+
			"later and acquired the lock at %v (a call may overtake a waiter only if it starts at most %v later)",
		c.Name, clientLabel(c.Record), c.Call, c.served, clientLabel(later.Record), later.Call-c.Call, later.served, bc.order)
	bc.found.locateLast(interval{c.Call, c.served})
	bc.excuseIfStalled(bc.found, interval{wait.from, later.served})
	return true
}

// nodeTimeoutText appears in the error of a call if a node timed out.
const nodeTimeoutText = "no answer within the node timeout"

// findSpuriousFailure adds a finding and returns true if a non-blocking call failed although no other holder or caller
// was in its way.
func (bc *boundsChecker) findSpuriousFailure(c *call) bool {
	during := interval{c.Call, c.Return + 1}
	cutShort := c.Return >= bc.plan.Duration
	if c.Kind != history.Try || c.Granted > 0 || cutShort || !contains(bc.applies(c.Client), during) {
		return false
	}
	// In real time a healthy node may miss its timeout just because the machine is busy.
	mayTimeOut := bc.roundTrip >= bc.nodeTimeout
	if mayTimeOut && strings.Contains(c.Text, nodeTimeoutText) {
		return false
	}
	for _, name := range bc.namesOf(c) {
		if !bc.steps.spend(1) || touches(bc.indexes[name].contended[c.Mode], during) {
			return false
		}
	}
	bc.found.add(Idle, recordList(c.Record),
		"%s was available and %s could reach a quorum, but its non-blocking call failed at %v: %s",
		c.Name, clientLabel(c.Record), c.Return, c.Text)
	bc.excuseIfStalled(bc.found, during)
	return true
}
