package peers

import (
	"testing"
	"testing/synctest"
	"time"
)

// R8: a node discards the votes on requests that are older than the time which Bind returns. So that time must be
// after the last vote of another node, also once the binding of that node is forgotten.
func TestServerIsOwnedOnlySinceAnotherNodeLeftIt(t *testing.T) {
	for _, pause := range []time.Duration{time.Second, 2 * expiredBindingLife} {
		synctest.Test(t, func(t *testing.T) {
			const runID = "server"
			group := NewGroup()
			first := &Member{Timeout: 100 * time.Millisecond}
			if _, err := group.Bind(runID, first); err != nil {
				t.Fatal(err)
			}
			lastVote := time.Now()
			group.Unbind(runID, first, false)
			time.Sleep(pause)

			ownedSince, err := group.Bind(runID, &Member{Timeout: first.Timeout})
			if err != nil || ownedSince.Sub(lastVote) <= first.Timeout {
				t.Errorf("after %v: owned since %v, error %v; the last vote was at %v", pause, ownedSince, err, lastVote)
			}
		})
	}
}
