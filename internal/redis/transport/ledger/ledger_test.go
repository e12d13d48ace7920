package ledger

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestRestartResetsBackoffAndTTLs(t *testing.T) {
	l := New[call]()
	trackUnanswered(l, acquireOf("a"))
	l.Failed(releaseOf("b"), start)
	now := start.Add(time.Millisecond)
	l.Restart(now)

	require.Equal(t, "expiry of the acquire", l.ExpireAcquires(now), now.Add(ttl))
	require.Equal(t, "has live keys after the original TTL", l.HasLiveKeys(start.Add(ttl)), true)
	require.Equal(t, "has live keys after the restarted TTL", l.HasLiveKeys(now.Add(ttl)), false)
	due, _ := l.StartDue(1, now)
	require.Equal(t, "due releases", valuesOf(due), "b")
	outcome := l.Failed(releaseOf("b"), now)
	require.Equal(t, "retry delay", outcome.RetryAt.Sub(now), minReleaseRetryDelay)
}

func TestTrimKeepsAllRecords(t *testing.T) {
	l := New[call]()
	c := track(l, acquireOf("a"))
	l.Failed(releaseOf("b"), start)
	l.Trim()

	require.Equal(t, "acquire is tracked", l.Tracks("a"), true)
	require.Equal(t, "release is tracked", l.Tracks("b"), true)
	l.Untrack(&c.record, c.req)
	require.Equal(t, "acquire is tracked after Untrack", l.Tracks("a"), false)
}

// Only "a" has a second acquire that may still arrive, so only its release is retried.
func TestTrimSeparatesTheValuesOfAnUnansweredMultiLock(t *testing.T) {
	l := New[call]()
	trackUnanswered(l, multiLockOf("a", "b"))
	l.Trim()
	track(l, acquireOf("a"))

	l.Answered(releaseOf("a"), deleted, false /* isPermanent */, start)
	l.Answered(releaseOf("b"), deleted, false /* isPermanent */, start)
	require.Equal(t, "retried releases", valuesOf(l.StartAll(start)), "a")
}
