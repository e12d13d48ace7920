package ledger

import (
	"testing"
	"time"
)

func TestRestartResetsBackoffAndTTLs(t *testing.T) {
	l := New[call]()
	trackUnanswered(l, acquireOf("a"))
	l.Failed(releaseOf("b"), start)
	now := start.Add(time.Millisecond)
	l.Restart(now)

	assertEqual(t, "expiry of the acquire", l.ExpireAcquires(now), now.Add(ttl))
	assertEqual(t, "has live keys after the original TTL", l.HasLiveKeys(start.Add(ttl)), true)
	assertEqual(t, "has live keys after the restarted TTL", l.HasLiveKeys(now.Add(ttl)), false)
	due, _ := l.StartDue(1, now)
	assertEqual(t, "due releases", valuesOf(due), "b")
	outcome := l.Failed(releaseOf("b"), now)
	assertEqual(t, "retry delay", outcome.RetryAt.Sub(now), minReleaseRetryDelay)
}

func TestTrimKeepsAllRecords(t *testing.T) {
	l := New[call]()
	c := track(l, acquireOf("a"))
	l.Failed(releaseOf("b"), start)
	l.Trim()

	assertEqual(t, "acquire is tracked", l.Tracks("a"), true)
	assertEqual(t, "release is tracked", l.Tracks("b"), true)
	l.Untrack(&c.record, c.req)
	assertEqual(t, "acquire is tracked after Untrack", l.Tracks("a"), false)
}

func TestTrimSeparatesTheValuesOfAnUnansweredMultiLock(t *testing.T) {
	l := New[call]()
	trackUnanswered(l, multiLockOf("a", "b"))
	l.Trim()
	track(l, acquireOf("a"))

	l.Answered(releaseOf("a"), deleted, false, start)
	l.Answered(releaseOf("b"), deleted, false, start)
	assertEqual(t, "retried releases", valuesOf(l.StartAll(start)), "a")
}
