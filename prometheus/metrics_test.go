package redlockprometheus_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	redlockprometheus "github.com/quorumlock/redlock/prometheus"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// observed has been told of every kind of event.
func observed(opts ...redlockprometheus.Option) *redlockprometheus.Metrics {
	m := redlockprometheus.New(opts...)
	for _, e := range []redlock.Event{
		{Kind: redlock.NodeAdded, Node: "a"}, {Kind: redlock.NodeAdded, Node: "b"}, {Kind: redlock.NodeAdded, Node: "c"},
		{Kind: redlock.NodeAdded, Node: "a"}, {Kind: redlock.NodeRemoved, Node: "a"}, // by another Locker
		{Kind: redlock.NodeDown, Node: "a"}, {Kind: redlock.NodeQuarantined, Node: "b"}, {Kind: redlock.NodeRemoved, Node: "c"},
		{Kind: redlock.NodeSettled, Node: "b"}, {Kind: redlock.NodeSettled, Node: "b", Err: errors.New("clocks")}, {Kind: redlock.NodeUp, Node: "b"},
		{Kind: redlock.NodeMayEvict, Node: "b"}, {Kind: redlock.ReleaseAbandoned, Node: "a"},
		{Kind: redlock.NodeDown, Node: "c"}, // told late
		{Kind: redlock.AcquireStarted}, {Kind: redlock.TokenWrittenBack},
		{Kind: redlock.WaitStarted}, {Kind: redlock.WaitStarted}, {Kind: redlock.WaitEnded},
		{Kind: redlock.AcquireEnded, Duration: time.Second}, {Kind: redlock.AcquireEnded}, {Kind: redlock.AcquireEnded}, {Kind: redlock.AcquireEnded},
		{Kind: redlock.AcquireEnded, Err: redlock.ErrHeld}, {Kind: redlock.AcquireEnded, Err: errors.Join(context.Canceled, redlock.ErrNoQuorum)},
		{Kind: redlock.OverloadStarted}, {Kind: redlock.OverloadStarted}, {Kind: redlock.OverloadEnded},
		{Kind: redlock.AcquireEnded, Err: errors.Join(redlock.ErrNoQuorum, redlock.ErrOverloaded)},
		{Kind: redlock.RenewEnded}, {Kind: redlock.RenewEnded, Err: redlock.ErrLost}, {Kind: redlock.RenewEnded, Err: redlock.ErrClosed},
		{Kind: redlock.LockForgotten}, {Kind: redlock.LockLost, Held: 2 * time.Second}, {Kind: redlock.LockDetached}, {Kind: redlock.ReleaseEnded},
	} {
		e.Name = "order/42"
		m.Observe(context.Background(), e)
	}
	return m
}

// exports wants these metrics, or all, to be as a file in testdata has them.
func exports(t *testing.T, m *redlockprometheus.Metrics, file string, names ...string) {
	t.Helper()
	want, err := os.ReadFile("testdata/" + file)
	if err := errors.Join(err, testutil.CollectAndCompare(m, strings.NewReader(string(want)), names...)); err != nil {
		t.Error(err)
	}
}

func TestObserve(t *testing.T) { exports(t, observed(), "observed.txt") }

// With names there is a label more, on the metrics of locks only. It begins at 0, and is valid
// whatever the name.
func TestNames(t *testing.T) {
	m := observed(redlockprometheus.WithNames(func(lock string) string { return strings.Split(lock, "/")[0] }))
	m.Observe(t.Context(), redlock.Event{Kind: redlock.AcquireStarted, Name: "caf\xe9/1"})
	m.Observe(t.Context(), redlock.Event{Kind: redlock.NodeAdded, Node: "\xe9"})
	exports(t, m, "names.txt", "redlock_locks_held", "redlock_locks_lost_total", "redlock_node_up")
}

// A Locker tells it what it needs, and leaves nothing behind.
func TestLocker(t *testing.T) {
	m := redlockprometheus.New()
	locker, err := redlock.Open(redlocktest.New(t, 3).URLs(),
		redlock.WithNodeNames("a", "b", "c"), redlock.WithNodeTimeout(3*time.Second), redlock.WithObserver(m.Observe))
	if err != nil {
		t.Fatal(err)
	}
	defer locker.Close()
	if err := locker.Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := locker.Lock(t.Context(), "order/42"); err != nil {
		t.Fatal(err)
	}
	exports(t, m, "held.txt", "redlock_locks_held", "redlock_node_up")
	locker.Close()
	exports(t, m, "closed.txt", "redlock_locks_held", "redlock_node_up")
}
