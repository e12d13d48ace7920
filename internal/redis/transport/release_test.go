package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// A server that answers with a passing error has not looked at the key, so the bound on late acquires does not apply.
func TestReleaseThatTheServerPutsOffIsRepeatedWhileTheKeyMayLive(t *testing.T) {
	simulated(t, func(s *subject) {
		release := protocol.Release{Key: "k", Value: "mine", RepeatFor: time.Hour}.Request()
		outOfMemory := wire.Result{Err: errOutOfMemory}
		w := &worker{node: s.Node}
		isRepeatedAfter := func(d time.Duration) bool {
			s.locked(func() { w.handleResultLocked(&call{req: &release}, outOfMemory, time.Now().Add(d)) })
			return s.HasPendingReleases()
		}
		require.Equal(t, "repeated at first", isRepeatedAfter(0), true)
		require.Equal(t, "repeated after 59 minutes", isRepeatedAfter(59*time.Minute), true)
		require.Equal(t, "repeated after the TTL", isRepeatedAfter(time.Hour), false)
	})
}
