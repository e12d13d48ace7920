package check

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// This file finds the times at which a missed deadline may demote a waiter to the back of the queue (R13).

// These constants are guarantees of the library, like those in progress_bounds.go. Each divides a call's timeout.
const (
	// demotionAgeDivisor determines how long a call must have waited before a miss can demote it.
	demotionAgeDivisor = 8
	// longerTimeoutDivisor determines by how much the timeout of a demoted call may exceed the timeout that was missed.
	longerTimeoutDivisor = 8
	// lateGrantDivisor determines how little time a holder must have had left when it acquired, for its release to count
	// as a miss.
	lateGrantDivisor = 16
	// cancelledWorkDivisor determines how soon after its deadline that holder must release.
	cancelledWorkDivisor = 500
)

// miss is a missed deadline. Its interval lasts from the deadline until all Lockers have been notified.
type miss struct {
	interval
	// by is the call that has missed its deadline.
	by *call
	// latestEnd is the latest end of this interval and of all that start earlier.
	latestEnd time.Duration
}

// mayBeDemoted reports whether a miss can demote the call, and whether its own miss counts.
func (c *call) mayBeDemoted() bool { return c.waits() && c.Timeout > 0 && !c.uses(fault.FairFeature) }

// missesOf returns the misses among the calls for one lock, sorted by their start.
func (cc *callChecker) missesOf(calls []*call) (misses []miss) {
	downgrades := make(map[downgrade]*call)
	for _, c := range calls {
		if c.Kind == history.Hold && isDowngraded(c.Record) {
			downgrades[downgrade{c.Client, c.Call}] = c
		}
	}
	for _, c := range calls {
		if knownAt, missed := missedDeadline(c, downgrades); missed {
			misses = append(misses, miss{interval: interval{c.Call + c.Timeout, cc.noticeDeliveredBy(knownAt)}, by: c})
		}
	}
	slices.SortStableFunc(misses, func(a, b miss) int { return cmp.Compare(a.from, b.from) })
	var latestEnd time.Duration
	for i := range misses {
		latestEnd = max(latestEnd, misses[i].to)
		misses[i].latestEnd = latestEnd
	}
	return misses
}

// missedDeadline reports whether a call has timed out, or has acquired just before its deadline and released just after
// it. knownAt is when its Locker knew that at the latest. A failed Do is a miss too, but the workloads give a Do no
// deadline.
//
// A history does not show whether the call itself was demoted. The library would then ignore its miss.
func missedDeadline(c *call, downgrades map[downgrade]*call) (knownAt time.Duration, missed bool) {
	if !c.mayBeDemoted() {
		return 0, false
	}
	deadline := c.Call + c.Timeout
	if c.gaveUp() {
		// The timeout of a set does not count, but a joined set may wait for a single name at one of its Lockers.
		waitsAsSet := c.Set > 1 && !c.isJoined()
		return c.Return, c.Return >= deadline && !waitsAsSet
	}
	last := cmp.Or(downgrades[downgrade{c.Client, c.End}], c)
	acquiredLate := c.served >= deadline-c.Timeout/lateGrantDivisor
	releasedAtDeadline := last.Freed >= deadline && last.End <= deadline+c.Timeout/cancelledWorkDivisor
	return last.Freed, acquiredLate && releasedAtDeadline
}

// noticeDeliveredBy returns when the other Lockers have received all notices of a miss. Every node sends one, so any
// fault can delay the last of them.
func (cc *callChecker) noticeDeliveredBy(knownAt time.Duration) time.Duration {
	delay := cc.faultFree().enqueue + cc.nodeTimeout
	for _, s := range endingAfter(cc.health.faultFree, knownAt) {
		delivered := max(s.from, knownAt) + delay
		if delivered <= s.to || !cc.steps.spend(1) {
			return delivered
		}
	}
	return never
}

// demotionTimes returns an interval that contains all times at which the misses may demote a call. ok is false if the
// call keeps its place.
func (cc *callChecker) demotionTimes(c *call, misses []miss) (times interval, ok bool) {
	oldEnoughAt := c.Call + c.Timeout/demotionAgeDivisor
	if !c.mayBeDemoted() || oldEnoughAt >= c.served {
		return interval{}, false
	}
	end := sort.Search(len(misses), func(i int) bool { return misses[i].from >= c.served })
	first := sort.Search(end, func(i int) bool { return misses[i].latestEnd > oldEnoughAt })
	for _, m := range misses[first:end] {
		if !cc.steps.spend(1) {
			break
		}
		isOwn := m.by.Client == c.Client && m.by.Call == c.Call
		isShortEnough := c.Timeout <= m.by.Timeout+m.by.Timeout/longerTimeoutDivisor
		if m.to > oldEnoughAt && isShortEnough && !isOwn {
			return interval{max(oldEnoughAt, m.from), min(misses[end-1].latestEnd, c.served)}, true
		}
	}
	return interval{}, false
}
