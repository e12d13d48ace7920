package sim

import (
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
)

// Holders release a contended lock while another Locker force-unlocks it. Each side must win the race several times.
// Whichever side wins, the first waiter must be served next and keep its lock.
func TestForcedUnlockRacesWithUnlock(t *testing.T) {
	r := Run(t, mustParsePlan(t, `tier sim
		nodes 3
		clients 4
		names 1
		ttl 5s
		maxttl 5s
		duration 8s
		calm on
		eager on
		features forceunlock`))
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	for _, outcome := range []string{seenForceWon, seenUnlockWon} {
		if r.Seen[outcome] < 5 {
			t.Errorf("%s: %d times, want at least 5", outcome, r.Seen[outcome])
		}
	}
	for _, finding := range check.Records(r.Header, r.Records, check.Tally{}).Violations() {
		t.Error(finding.Text)
	}
}
