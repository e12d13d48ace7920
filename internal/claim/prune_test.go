package claim

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/bootclock"
	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/node"
)

// Only a shutdown asks for the owed releases. In a long outage they must not pile up until then, nor may each new one
// cost a look at all others.
func TestExpiredReleasesArePrunedWhenTheirNumberHasDoubled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRegistry(&broadcast.Group{Clock: bootclock.New(func(time.Time) time.Duration { return 0 })}, nil, nil, nil)
		added := 0
		owe := func(count, wantKept int) {
			t.Helper()
			release := &broadcast.Broadcast{Start: time.Now()}
			for range count {
				added++
				r.setOwed(&Claim{firstRequest: node.Request{Value: strconv.Itoa(added), TTL: time.Second}, releaseBroadcast: release}, true)
			}
			if kept := len(r.owedByValue); kept != wantKept {
				t.Errorf("%d of %d releases are kept, want %d", kept, added, wantKept)
			}
		}
		owe(minOwedToPrune, minOwedToPrune)
		time.Sleep(time.Second)
		owe(minOwedToPrune-1, 2*minOwedToPrune-1)
		owe(1, minOwedToPrune)
	})
}
