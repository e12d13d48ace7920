package claim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Only a shutdown asks for the owed releases. Their claims must not stay in memory until then.
func TestOwedReleasesAreForgottenWhenTheirKeysHaveExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRegistry(&broadcast.Group{Clock: bootclock.New(func(time.Time) time.Duration { return 0 })}, nil, nil, nil)
		release := &broadcast.Broadcast{Start: time.Now()}
		for _, ttl := range []time.Duration{time.Second, 25 * time.Second} {
			r.setOwed(&Claim{firstRequest: protocol.Request{Value: ttl.String(), TTL: ttl}, releaseBroadcast: release}, true)
		}
		for _, want := range []int{1, 1, 0} {
			time.Sleep(owedPruneInterval)
			synctest.Wait()
			r.mu.Lock()
			kept := len(r.owedByValue)
			r.mu.Unlock()
			if kept != want {
				t.Errorf("%d releases are kept after %v, want %d", kept, time.Since(release.Start), want)
			}
		}
	})
}
