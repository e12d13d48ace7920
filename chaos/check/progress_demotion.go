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
)

// releaseRule describes a release near the holder's deadline. Each number divides the call's timeout.
type releaseRule struct {
	// timeLeftDivisor determines how little time the holder must have had left when it acquired.
	timeLeftDivisor time.Duration
	// overrunDivisor determines how soon after its deadline the holder must release.
	overrunDivisor time.Duration
}

var (
	// immediateMiss counts without a repetition.
	immediateMiss = releaseRule{timeLeftDivisor: 16, overrunDivisor: 500}
	// suspectedMiss counts only if it repeats.
	suspectedMiss = releaseRule{timeLeftDivisor: 2, overrunDivisor: 32}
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

// missesOf returns the misses among the calls for one lock, sorted by their start. A failed Do is a miss too, but the
// workloads give a Do no deadline.
//
// A history does not show whether a call was itself demoted. The library would then ignore its miss.
func (cc *callChecker) missesOf(calls []*call) (misses []miss) {
	downgrades := make(map[downgrade]*call)
	for _, c := range calls {
		if c.Kind == history.Hold && isDowngraded(c.Record) {
			downgrades[downgrade{c.Client, c.Call}] = c
		}
	}
	var suspected []miss
	for _, c := range calls {
		last := cmp.Or(downgrades[downgrade{c.Client, c.End}], c)
		switch {
		case !c.mayBeDemoted():
		case c.timedOutInQueue():
			misses = append(misses, cc.missKnownAt(c, c.Return))
		case immediateMiss.matches(c, last):
			misses = append(misses, cc.missKnownAt(c, last.Freed))
			// The library has measured the release more exactly, and may only have suspected a miss.
			fallthrough
		case suspectedMiss.matches(c, last):
			suspected = append(suspected, cc.missKnownAt(c, last.Freed))
		}
	}
	sortMisses(suspected)
	for _, m := range suspected {
		if cc.followsOneOf(m.by, suspected) {
			misses = append(misses, m)
		}
	}
	sortMisses(misses)
	return misses
}

func (cc *callChecker) missKnownAt(c *call, knownAt time.Duration) miss {
	return miss{interval: interval{c.Call + c.Timeout, cc.noticeDeliveredBy(knownAt)}, by: c}
}

// sortMisses sorts misses by their start, and sets their latestEnd.
func sortMisses(misses []miss) {
	slices.SortStableFunc(misses, func(a, b miss) int { return cmp.Compare(a.from, b.from) })
	var latestEnd time.Duration
	for i := range misses {
		latestEnd = max(latestEnd, misses[i].to)
		misses[i].latestEnd = latestEnd
	}
}

// overlapping returns a part of the sorted misses that includes all those which overlap an interval.
func overlapping(misses []miss, from, to time.Duration) []miss {
	end := sort.Search(len(misses), func(i int) bool { return misses[i].from >= to })
	first := sort.Search(end, func(i int) bool { return misses[i].latestEnd > from })
	return misses[first:end]
}

// timedOutInQueue reports whether the call has missed its deadline while it waited.
func (c *call) timedOutInQueue() bool {
	// The timeout of a set does not count, but a joined set may wait for a single name at one of its Lockers.
	waitsAsSet := c.Set > 1 && !c.isJoined()
	return c.gaveUp() && c.Return >= c.Call+c.Timeout && !waitsAsSet
}

// matches reports whether a call has acquired late and released just after its deadline. last is the record of the
// release, which differs from c after a Downgrade.
func (r releaseRule) matches(c, last *call) bool {
	deadline := c.Call + c.Timeout
	acquiredLate := !c.gaveUp() && c.served >= deadline-c.Timeout/r.timeLeftDivisor
	return acquiredLate && last.Freed >= deadline && last.End <= deadline+c.Timeout/r.overrunDivisor
}

// followsOneOf reports whether a call can have learned of another call's suspected miss while it waited. The library
// also compares the two overruns, but a history does not show exactly when it measured them.
func (cc *callChecker) followsOneOf(c *call, suspected []miss) bool {
	for _, m := range overlapping(suspected, c.Call, c.served+1) {
		if !cc.steps.spend(1) {
			break
		}
		if m.to > c.Call && !m.isBy(c) {
			return true
		}
	}
	return false
}

func (m miss) isBy(c *call) bool { return m.by.Client == c.Client && m.by.Call == c.Call }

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
	candidates := overlapping(misses, oldEnoughAt, c.served)
	for _, m := range candidates {
		if !cc.steps.spend(1) {
			break
		}
		isShortEnough := c.Timeout <= m.by.Timeout+m.by.Timeout/longerTimeoutDivisor
		if m.to > oldEnoughAt && isShortEnough && !m.isBy(c) {
			return interval{max(oldEnoughAt, m.from), min(candidates[len(candidates)-1].latestEnd, c.served)}, true
		}
	}
	return interval{}, false
}
