package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// After a temporary error the key may still exist, so the release is retried for the whole TTL. The shorter limit for
// late acquires does not apply.
func TestReleaseIsRetriedAfterTemporaryErrorUntilTTLExpires(t *testing.T) {
	runSimulated(t, func(f *nodeFixture) {
		release := protocol.Release{Key: "k", Value: "mine", RepeatFor: time.Hour}.Request()
		outOfMemory := wire.Result{Err: errOutOfMemory}
		w := &worker{node: f.Node}
		isRepeatedAfter := func(d time.Duration) bool {
			f.withLock(func() { w.handleResultLocked(&call{req: &release}, outOfMemory, time.Now().Add(d)) })
			return f.HasPendingReleases()
		}
		require.Equal(t, "repeated at first", isRepeatedAfter(0), true)
		require.Equal(t, "repeated after 59 minutes", isRepeatedAfter(59*time.Minute), true)
		require.Equal(t, "repeated after the TTL", isRepeatedAfter(time.Hour), false)
	})
}
