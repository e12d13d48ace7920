package chaos

import (
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/history"
)

// countUnclaimed counts the double grants and stale writes of one plan that violate no guarantee.
//
// The double grants are all overlaps that the timeline draws, minus the violations. The findings of waived checkers
// would miss some, because the checkers ignore a long lock once a majority of the nodes may have lost it.
func (f *Found) countUnclaimed(records []history.Record, sum check.Summary) {
	grants := 0
	for _, crowd := range history.Crowds(records) {
		if crowd.Hold.Mode != history.Permit {
			grants++
		}
	}
	for _, r := range sum.Results {
		if r.Waived {
			f.UnclaimedStale += staleWrites(r)
		} else {
			grants -= r.Counts[check.DoubleGrant]
		}
	}
	f.UnclaimedGrants += max(0, grants)
}

func staleWrites(r check.Result) int { return r.Counts[check.StaleAccess] + r.Counts[check.LostUpdate] }
