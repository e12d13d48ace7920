package ledger

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestStartDueStartsTheOldestReleasesUpToTheLimit(t *testing.T) {
	const limit = 2
	l := New[call]()
	for _, value := range []string{"c", "b", "a"} {
		l.Failed(releaseOf(value), start)
	}
	due, next := l.StartDue(limit, start)
	require.Equal(t, "started before the delay", valuesOf(due), "")
	require.Equal(t, "next call", next, start.Add(minReleaseRetryDelay))

	due, next = l.StartDue(limit, next)
	require.Equal(t, "started after the delay", valuesOf(due), "c b")
	due, next = l.StartDue(limit, next)
	require.Equal(t, "started at the limit", valuesOf(due), "")

	l.Answered(releaseOf("c"), deleted, false /* isPermanent */, next)
	due, next = l.StartDue(limit, next)
	require.Equal(t, "started after a reply", valuesOf(due), "a")
	require.Equal(t, "next call when no release is waiting", next, never)
}

func TestStartAllSkipsOnlyReleasesInProgress(t *testing.T) {
	l := New[call]()
	l.Failed(releaseOf("a"), start)
	require.Equal(t, "first call", valuesOf(l.StartAll(start)), "a")
	l.Failed(releaseOf("b"), start)
	require.Equal(t, "second call", valuesOf(l.StartAll(start)), "b")
}

func TestHandoffIsRetriedAsAnIndependentRelease(t *testing.T) {
	handoff := protocol.Handoff{Key: "key", Value: "a"}.Request()
	handoff.Decided = make(chan struct{})
	handoff.StallTimeout = new(protocol.StallTimeout)
	l := New[call]()
	l.Failed(Attempt{Req: &handoff}, start)

	retry := mustStartOnlyRetry(t, l, start)
	require.Equal(t, "operation", retry.Op, protocol.OpRelease)
	require.Equal(t, "Decided", retry.Decided, nil)
	require.Equal(t, "stall timeout", retry.StallTimeout, nil)
	require.Equal(t, "operation of the original request", handoff.Op, protocol.OpHandoff)
}

func TestRetryIsNotSentDirectly(t *testing.T) {
	awaited := releaseOf("a")
	awaited.Req.AllowsDirectSend = true
	l := New[call]()
	l.Failed(awaited, start)
	require.Equal(t, "direct", mustStartOnlyRetry(t, l, start).AllowsDirectSend, false)
}

// An Expire releases a lock but leaves a placeholder that blocks the key until MinHold ends. A retry gets the remainder
// of the 5 s, but at least 1 ms.
func TestRetryDoesNotProlongAPlaceholder(t *testing.T) {
	for elapsed, want := range map[time.Duration]time.Duration{
		2 * time.Second: 3 * time.Second,
		time.Minute:     time.Millisecond,
	} {
		l := New[call]()
		l.Failed(expireOf("a", 5*time.Second), start)
		retry := mustStartOnlyRetry(t, l, start.Add(elapsed))
		require.Equal(t, "placeholder TTL", protocol.ExpireOf(retry).PlaceholderTTL, want)
	}
}

func TestReleaseReplacesAPendingExpire(t *testing.T) {
	for name, release := range map[string]func(*Ledger[call]){
		"failed":   func(l *Ledger[call]) { l.Failed(releaseOf("a"), start) },
		"answered": func(l *Ledger[call]) { l.Answered(releaseOf("a"), serverError, false /* isPermanent */, start) },
		"lost in a failover": func(l *Ledger[call]) {
			l.Remember(releaseOf("a"), "old master", start)
			l.Review("new master", never, start)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := New[call]()
			l.Failed(expireOf("a", time.Minute), start)
			release(l)
			require.Equal(t, "operation", mustStartOnlyRetry(t, l, start).Op, protocol.OpRelease)
		})
	}
}

func TestAbandonAllRemovesReleasesAndTheirAcquires(t *testing.T) {
	l := New[call]()
	trackUnanswered(l, multiLockOf("a", "held"))
	l.Failed(releaseOf("b"), start)
	l.StartAll(start)
	l.Failed(releaseOf("a"), start)

	require.Equal(t, "abandoned releases", valuesOf(l.AbandonAll(start)), "b a")
	require.Equal(t, "released value is tracked", l.Tracks("a"), false)
	require.Equal(t, "held value is tracked", l.Tracks("held"), true)
}
