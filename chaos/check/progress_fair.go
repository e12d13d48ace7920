package check

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

const (
	// fewestFairCalls is the smallest number of Fair calls for a name at which the percentage of overtaken calls is
	// judged.
	fewestFairCalls = 30
	// mostOvertakenPercent is the largest percentage of Fair calls that may be overtaken. The exceptions that R14 makes
	// for single calls stay below it.
	mostOvertakenPercent = 10
)

// findUnfairOrder adds a finding if too many Fair calls for a lock or a permit were overtaken by other Fair calls, while
// no fault had any effect. A call is overtaken by one that came two round trips later, and was served that much earlier.
func (j *callJudge) findUnfairOrder(calls []*call) {
	fair := slices.DeleteFunc(j.afterFirstWaits(calls), func(c *call) bool {
		isServedWaiter := c.Kind == history.Hold && c.waits() && c.Set == 0 && c.Mode != history.Shared
		// A call whose Wait is over before it has seen the queues makes a last attempt as a newcomer.
		isFair := c.uses(fault.FairFeature) && !c.uses(fault.DeadlineFeature)
		return !isServedWaiter || !isFair || !contains(j.health.calm, interval{c.Call, c.served})
	})
	if len(fair) < fewestFairCalls {
		return
	}
	margin := j.calm().round
	order := newGrantOrder(fair)
	var overtaken []history.Record
	for _, c := range fair {
		later := order.first[class{}][order.after(c.Call+margin)]
		if later != nil && later.served+margin < c.served {
			overtaken = append(overtaken, c.Record)
		}
	}
	if 100*len(overtaken) > mostOvertakenPercent*len(fair) {
		j.found.add(Overtaken, overtaken[:1],
			"%s: %d of %d Fair calls were overtaken by later calls, starting with the call by %s at %v (limit %d%%)",
			overtaken[0].Name, len(overtaken), len(fair), who(overtaken[0]), overtaken[0].Call, mostOvertakenPercent)
	}
}

// afterFirstWaits returns the calls that began at least a node timeout after the first waiting call of their process.
// Until then its Locker subscribes and reads the clocks, and R14 promises no order.
func (j *callJudge) afterFirstWaits(calls []*call) (later []*call) {
	firstWaitAt := make(map[int]time.Duration)
	for _, c := range calls {
		process := j.health.process(c.Client)
		first, hasWaited := firstWaitAt[process]
		switch {
		case !hasWaited && c.waits():
			firstWaitAt[process] = c.Call
		case hasWaited && c.Call >= first+j.nodeTimeout:
			later = append(later, c)
		}
	}
	return later
}
