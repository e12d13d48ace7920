package ledger

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

func TestStartDueStartsTheOldestReleasesUpToTheLimit(t *testing.T) {
	const limit = 2
	l := New[call]()
	for _, value := range []string{"c", "b", "a"} {
		l.Failed(releaseOf(value), start)
	}
	due, next := l.StartDue(limit, start)
	assertEqual(t, "started before the delay", valuesOf(due), "")
	assertEqual(t, "next call", next, start.Add(minReleaseRetryDelay))

	due, next = l.StartDue(limit, next)
	assertEqual(t, "started after the delay", valuesOf(due), "c b")
	due, next = l.StartDue(limit, next)
	assertEqual(t, "started at the limit", valuesOf(due), "")

	l.Answered(releaseOf("c"), deleted, false, next)
	due, next = l.StartDue(limit, next)
	assertEqual(t, "started after a reply", valuesOf(due), "a")
	assertEqual(t, "next call when no release is waiting", next, never)
}

func TestStartAllSkipsOnlyReleasesInProgress(t *testing.T) {
	l := New[call]()
	l.Failed(releaseOf("a"), start)
	assertEqual(t, "first call", valuesOf(l.StartAll(start)), "a")
	l.Failed(releaseOf("b"), start)
	assertEqual(t, "second call", valuesOf(l.StartAll(start)), "b")
}

func TestHandoffIsRetriedAsAnIndependentRelease(t *testing.T) {
	handoff := protocol.Pass{Key: "key", Value: "a"}.Request()
	handoff.Decided = make(chan struct{})
	protocol.SetPatience(&handoff, new(protocol.Patience))
	l := New[call]()
	l.Failed(Attempt{Req: &handoff}, start)

	retry := startOnlyRetry(t, l, start)
	assertEqual(t, "operation", retry.Op, protocol.OpRelease)
	assertEqual(t, "Decided", retry.Decided, nil)
	assertEqual(t, "patience", protocol.PatienceOf(retry), nil)
	assertEqual(t, "operation of the original request", handoff.Op, protocol.OpPass)
}

func TestRetryIsNotSentDirectly(t *testing.T) {
	awaited := releaseOf("a")
	protocol.AllowDirectSend(awaited.Req)
	l := New[call]()
	l.Failed(awaited, start)
	assertEqual(t, "direct", protocol.AllowsDirectSend(startOnlyRetry(t, l, start)), false)
}

func TestRetryDoesNotProlongAPlaceholder(t *testing.T) {
	for elapsed, want := range map[time.Duration]time.Duration{
		2 * time.Second: 3 * time.Second,
		time.Minute:     time.Millisecond,
	} {
		l := New[call]()
		l.Failed(expireOf("a", 5*time.Second), start)
		retry := startOnlyRetry(t, l, start.Add(elapsed))
		assertEqual(t, "placeholder TTL", protocol.ExpireOf(retry).PlaceholderTTL, want)
	}
}

func TestReleaseReplacesAPendingExpire(t *testing.T) {
	for name, release := range map[string]func(*Ledger[call]){
		"failed":   func(l *Ledger[call]) { l.Failed(releaseOf("a"), start) },
		"answered": func(l *Ledger[call]) { l.Answered(releaseOf("a"), serverError, false, start) },
		"lost in a failover": func(l *Ledger[call]) {
			l.Remember(releaseOf("a"), "old master", start)
			l.Review("new master", never, start)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := New[call]()
			l.Failed(expireOf("a", time.Minute), start)
			release(l)
			assertEqual(t, "operation", startOnlyRetry(t, l, start).Op, protocol.OpRelease)
		})
	}
}

func TestAbandonAllRemovesReleasesAndTheirAcquires(t *testing.T) {
	l := New[call]()
	trackUnanswered(l, multiLockOf("a", "held"))
	l.Failed(releaseOf("b"), start)
	l.StartAll(start)
	l.Failed(releaseOf("a"), start)

	assertEqual(t, "abandoned releases", valuesOf(l.AbandonAll(start)), "b a")
	assertEqual(t, "released value is tracked", l.Tracks("a"), false)
	assertEqual(t, "held value is tracked", l.Tracks("held"), true)
}
