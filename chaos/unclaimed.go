package chaos

import (
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/history"
)

// countUnclaimed counts the double grants and stale writes of one plan that violate no guarantee.
//
// Double grants are counted in the records, as the timeline draws them. The checkers do not report all of them, because
// they ignore a long lock from the moment at which it is at risk.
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
