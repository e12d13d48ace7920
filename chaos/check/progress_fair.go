package check

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

const (
	// minFairCalls is the number of Fair calls that a lock needs before the percentage of overtaken calls is checked.
	minFairCalls = 30
	// maxOvertakenPercent is the largest percentage of Fair calls that may be overtaken. The exceptions that R14 makes
	// for single calls stay below it, except at a semaphore.
	maxOvertakenPercent = 10
	// extraOvertakenPermitCalls is how many more calls may be overtaken at a semaphore. Waiters that request permits
	// concurrently can pass each other (R14). This is rare, but happens in bursts, which can exceed the percentage in a
	// short run.
	extraOvertakenPermitCalls = 2
)

// findUnfairOrder adds a finding if too many Fair calls for a lock or a permit were overtaken by other Fair calls while
// no fault had any effect. An overtaking call starts at least two round trips later and is served that much earlier.
func (cc *callChecker) findUnfairOrder(calls []*call) {
	fair := slices.DeleteFunc(cc.afterFirstWaits(calls), func(c *call) bool {
		isServedWaiter := c.Kind == history.Hold && c.waits() && c.Set == 0 && c.Mode != history.Shared
		// A call whose Wait is over before it has seen the queues makes a last attempt as a newcomer.
		isFair := c.uses(fault.FairFeature) && !c.uses(fault.DeadlineFeature)
		return !isServedWaiter || !isFair || !contains(cc.health.faultFree, interval{c.Call, c.served})
	})
	if len(fair) < minFairCalls {
		return
	}
	margin := cc.faultFree().round
	order := newGrantOrder(fair)
	var overtaken []*call
	for _, c := range fair {
		later := order.first[class{}][order.after(c.Call+margin)]
		if later != nil && later.served+margin < c.served {
			overtaken = append(overtaken, c)
		}
	}
	limit := len(fair) * maxOvertakenPercent / 100
	if fair[0].Permits > 1 {
		limit += extraOvertakenPermitCalls
	}
	if len(overtaken) > limit {
		first := overtaken[0]
		cc.found.add(Overtaken, recordList(first.Record),
			"%s: %d of %d Fair calls were overtaken by later calls, starting with the call by %s at %v (limit %d)",
			first.Name, len(overtaken), len(fair), clientLabel(first.Record), first.Call, limit)
		cc.found.locateLast(interval{first.Call, first.served})
	}
}

// tookSparePermit reports whether a call has passed a Fair waiter for a permit, but has left a free permit for every
// earlier waiter. Fair waiters are served one or two at a time, and a call that does not wait in their order may use the
// permits that none of them needs (R15).
func (bc *boundsChecker) tookSparePermit(waiter, later *call) bool {
	isFairPermitWaiter := waiter.Mode == history.Permit && waiter.uses(fault.FairFeature)
	keepsOrder := later.waits() && later.uses(fault.FairFeature)
	return isFairPermitWaiter && !keepsOrder && bc.permitsNeededAt(later) <= waiter.Permits
}

// permitsNeededAt returns how many permits are held, or wanted by earlier waiters, when a call acquires its own. The
// nodes know only of the calls that have had time to join the queue. The result is cached, because one call may pass many
// waiters. If the budget does not allow a new count, the result is zero, which excuses the call.
func (bc *boundsChecker) permitsNeededAt(later *call) int {
	calls := bc.indexes[later.Name].calls
	needed, isCached := bc.permitsNeeded[later]
	if isCached || !bc.steps.spend(len(calls)) {
		return needed
	}
	for _, c := range calls {
		holds := c.Kind == history.Hold && c.served <= later.served && later.served < c.End
		waitsAhead := c.waits() && c.Call+bc.enqueue < later.Call && c.served > later.served
		if holds || waitsAhead {
			needed++
		}
	}
	bc.permitsNeeded[later] = needed
	return needed
}

// afterFirstWaits returns the calls that began at least a node timeout after the first waiting call of their process.
// Until then its Locker subscribes and reads the clocks, and R14 promises no order.
func (cc *callChecker) afterFirstWaits(calls []*call) (later []*call) {
	firstWaitAt := make(map[int]time.Duration)
	for _, c := range calls {
		process := cc.health.process(c.Client)
		first, hasWaited := firstWaitAt[process]
		switch {
		case !hasWaited && c.waits():
			firstWaitAt[process] = c.Call
		case hasWaited && c.Call >= first+cc.nodeTimeout:
			later = append(later, c)
		}
	}
	return later
}
