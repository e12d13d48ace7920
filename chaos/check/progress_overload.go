package check

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// This file finds the waiters that may lose their place under overload (R13). No other waiter gets an allowance for it.

// These constants are guarantees of the library, like those in progress_bounds.go.
const (
	// cancelledWorkDivisor determines how soon after its deadline a holder must release, as a part of its timeout, to
	// count as having missed that deadline.
	cancelledWorkDivisor = 50
	// demotionPeriodInTimeouts is how long calls are demoted after a missed deadline, as a multiple of that call's timeout.
	// The library's value is 10, but the period grows by the latency of each notice that a Locker repeats.
	demotionPeriodInTimeouts = 14
	// collapseHeartbeats is for how many heartbeats a Locker assumes an overload after many turns were wasted.
	collapseHeartbeats = 10
)

// demotionPeriod is a time in which calls may be demoted, because a call has missed its deadline.
type demotionPeriod struct {
	interval
	// missed is the call that has missed its deadline.
	missed *call
	// latestEnd is the latest end of this period and of all that start earlier.
	latestEnd time.Duration
}

// overloadSigns has the evidence of overload among the calls for one lock.
type overloadSigns struct {
	// periods is sorted by the start of the period.
	periods []demotionPeriod
	// waiters has the waiting calls, in the order in which they were made.
	waiters []*call
	// lastServed[i] is when the last of waiters[:i+1] was served or gave up.
	lastServed []time.Duration
	// giveUpsByProcess has the sorted times at which the waiters of each process gave up.
	giveUpsByProcess map[int][]time.Duration
}

// mayBeDemoted reports whether the call is of the kind that starts demotion periods and is demoted in them.
func (c *call) mayBeDemoted() bool { return c.waits() && c.Timeout > 0 && !c.uses(fault.FairFeature) }

// gaveUp reports whether the call is a waiter that returned without the lock.
func (c *call) gaveUp() bool { return c.waits() && c.Kind == history.Try }

// markOverloadAllowances sets the fields demotableFrom and mayLapseEarly of all calls.
func (cc *callChecker) markOverloadAllowances(calls map[string][]*call) {
	signs := make(map[string]*overloadSigns)
	for name, list := range calls {
		signs[name] = cc.overloadSignsOf(list)
	}
	for _, name := range cc.names {
		for _, c := range calls[name] {
			cc.markOverloadAllowance(c, signs)
		}
	}
}

// markOverloadAllowance marks one call. An overload at any name of a set affects its place in all queues.
func (cc *callChecker) markOverloadAllowance(c *call, signsByName map[string]*overloadSigns) {
	c.demotableFrom = c.served
	names := cc.namesOf(c)
	if !cc.steps.spend(len(names)) {
		return
	}
	for _, name := range names {
		signs := signsByName[name]
		c.demotableFrom = min(c.demotableFrom, cc.earliestDemotion(c, signs.periods))
		if c.gaveUp() && cc.seesOverload(c, signs) {
			c.mayLapseEarly = true
		}
	}
}

func (cc *callChecker) overloadSignsOf(calls []*call) *overloadSigns {
	signs := &overloadSigns{giveUpsByProcess: make(map[int][]time.Duration)}
	downgrades := make(map[downgrade]*call)
	for _, c := range calls {
		if c.Kind == history.Hold && isDowngraded(c.Record) {
			downgrades[downgrade{c.Client, c.Call}] = c
		}
	}
	var lastServed time.Duration
	for _, c := range calls {
		if !c.waits() {
			continue
		}
		lastServed = max(lastServed, c.served)
		signs.waiters = append(signs.waiters, c)
		signs.lastServed = append(signs.lastServed, lastServed)
		if c.gaveUp() {
			process := cc.health.process(c.Client)
			signs.giveUpsByProcess[process] = append(signs.giveUpsByProcess[process], c.served)
		}
		if reportedBy, missed := cc.missedDeadline(c, downgrades); missed {
			end := reportedBy + demotionPeriodInTimeouts*c.Timeout + cc.nodeTimeout
			signs.periods = append(signs.periods, demotionPeriod{interval: interval{c.Call + c.Timeout, end}, missed: c})
		}
	}
	for _, times := range signs.giveUpsByProcess {
		slices.Sort(times)
	}
	slices.SortStableFunc(signs.periods, func(a, b demotionPeriod) int { return cmp.Compare(a.from, b.from) })
	var latestEnd time.Duration
	for i := range signs.periods {
		latestEnd = max(latestEnd, signs.periods[i].to)
		signs.periods[i].latestEnd = latestEnd
	}
	return signs
}

// downgrade identifies the moment at which a client has turned its exclusive hold into a shared hold.
type downgrade struct {
	client int
	at     time.Duration
}

// missedDeadline reports whether a call has timed out, or has acquired in the second half of its timeout and released
// just after its deadline. reportedBy is when its Locker knew that at the latest.
//
// A history does not show whether the call itself was demoted. The library would then start no period.
func (cc *callChecker) missedDeadline(c *call, downgrades map[downgrade]*call) (reportedBy time.Duration, missed bool) {
	if !c.mayBeDemoted() {
		return 0, false
	}
	deadline := c.Call + c.Timeout
	if c.gaveUp() {
		return c.Return, c.Return >= deadline
	}
	last := cmp.Or(downgrades[downgrade{c.Client, c.End}], c)
	acquiredLate := c.served >= c.Call+c.Timeout/2
	releasedAtDeadline := last.Freed >= deadline && last.End <= deadline+c.Timeout/cancelledWorkDivisor
	return last.Freed, acquiredLate && releasedAtDeadline
}

// earliestDemotion returns the first time at which one of the periods may demote the call, or the end of its wait.
func (cc *callChecker) earliestDemotion(c *call, periods []demotionPeriod) time.Duration {
	half := c.Call + c.Timeout/2
	if !c.mayBeDemoted() || half >= c.served {
		return c.served
	}
	first := sort.Search(len(periods), func(i int) bool { return periods[i].latestEnd > half })
	for _, period := range periods[first:] {
		if period.from >= c.served || !cc.steps.spend(1) {
			break
		}
		isOwn := period.missed.Client == c.Client && period.missed.Call == c.Call
		isShortEnough := c.Timeout <= period.missed.Timeout+period.missed.Timeout/8
		if period.to > half && isShortEnough && !isOwn {
			return max(half, period.from)
		}
	}
	return c.served
}

// seesOverload reports whether the Locker of a call that gave up had a reason to end the call's queue entry a few round
// trips early: another call of that process had given up lately, or the call had joined a long queue.
func (cc *callChecker) seesOverload(c *call, signs *overloadSigns) bool {
	// An overload lasts for a heartbeat, and an entry keeps its shortened life until the next poll.
	memory := 2*cc.heartbeat + cc.nodeTimeout
	if cc.cancelsCalls() {
		memory += max(collapseHeartbeats*cc.heartbeat, laterReservation)
	}
	giveUps := signs.giveUpsByProcess[cc.health.process(c.Client)]
	earlier, _ := slices.BinarySearch(giveUps, c.served)
	if earlier > 0 && giveUps[earlier-1] >= c.served-memory {
		return true
	}

	// Tickets are exact only to a round trip, and an entry may stay in the queues for a while after its call was served.
	b := cc.faultFree()
	longBefore := c.Call - (c.served-c.Call)/4 + min(b.round, (c.served-c.Call)/8)
	ahead := sort.Search(len(signs.waiters), func(i int) bool { return signs.waiters[i].Call >= longBefore })
	return ahead > 0 && signs.lastServed[ahead-1]+b.grace+b.round > c.Call
}

// cancelsCalls reports whether some calls end by cancellation instead of a deadline. The workload ends the wait of a Do
// by cancelling it.
func (cc *callChecker) cancelsCalls() bool { return cc.plan.Cancel || cc.plan.MayUse(fault.DoFeature) }

// leavesQueuesWithin returns how long before it gives up a waiter may be missing from the queues.
func (b bounds) leavesQueuesWithin(c *call) time.Duration {
	if c.mayLapseEarly {
		return b.grant
	}
	return b.round
}
