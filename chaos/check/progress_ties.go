package check

import (
	"cmp"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// findUnbrokenTies adds a finding whenever simultaneous tries all failed although no other call or fault interfered.
// The library must break such a tie (R4). Otherwise a job that each host tries once would run nowhere.
func (j *callJudge) findUnbrokenTies(calls []*call) {
	grant := j.calm().grant
	var present, others []interval
	for _, c := range calls {
		s := interval{c.Call, c.gone + grant}
		present = append(present, s)
		if !j.isFailedTry(c) {
			others = append(others, s)
		}
	}
	others = covered(others, 1)
	for _, meeting := range covered(present, 1) {
		if touches(others, meeting) || !contains(j.health.calm, meeting) || len(j.found) >= maxFindings {
			continue
		}
		first, _ := slices.BinarySearchFunc(calls, meeting, func(c *call, s interval) int { return cmp.Compare(c.Call, s.from) })
		c := calls[first]
		j.found.add(Idle, about(c.Record), "%s was free, but all non-blocking calls from %v to %v failed, starting with the call by %s: %s",
			c.Name, meeting.from, meeting.to-grant, who(c.Record), c.Text)
	}
}

// isFailedTry reports whether a call did not wait, and was refused before the plan was over. It tests TryFeature rather
// than Once so that old histories still pass: the versions that broke only some ties recorded no features.
func (j *callJudge) isFailedTry(c *call) bool {
	return c.Kind == history.Try && c.uses(fault.TryFeature) && c.Granted == 0 && c.Outcome == history.Fail && c.Return < j.plan.Duration
}
