package check

import (
	"cmp"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// findUnbrokenTies adds a finding whenever concurrent TryLock calls all failed although no other call or fault
// interfered. The library must break such a tie (R4). Otherwise a job that each host attempts once would run nowhere.
func (cc *callChecker) findUnbrokenTies(calls []*call) {
	grant := cc.faultFree().grant
	var present, others []interval
	for _, c := range calls {
		s := interval{c.Call, c.blocksUntil + grant}
		present = append(present, s)
		if !cc.isFailedTry(c) {
			others = append(others, s)
		}
	}
	others = covered(others, 1)
	for _, overlap := range covered(present, 1) {
		if touches(others, overlap) || !contains(cc.health.faultFree, overlap) || len(cc.found) >= maxFindings {
			continue
		}
		first, _ := slices.BinarySearchFunc(calls, overlap, func(c *call, s interval) int { return cmp.Compare(c.Call, s.from) })
		c := calls[first]
		cc.found.add(Idle, recordList(c.Record), "%s was free, but all non-blocking calls from %v to %v failed, starting with the call by %s: %s",
			c.Name, overlap.from, overlap.to-grant, clientLabel(c.Record), c.Text)
		cc.found.locateLast(interval{overlap.from, overlap.to - grant})
	}
}

// isFailedTry reports whether a call did not wait, and was refused before the plan was over.
func (cc *callChecker) isFailedTry(c *call) bool {
	return c.Kind == history.Try && c.uses(fault.TryFeature) && c.Granted == 0 && c.Outcome == history.Fail && c.Return < cc.plan.Duration
}
