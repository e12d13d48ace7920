package redlockprometheus_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	redlockprometheus "github.com/quorumlock/redlock/prometheus"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// metricsWithSampleEvents returns a collector that has observed a fixed list of node events and events of lock
// "order/42".
func metricsWithSampleEvents(opts ...redlockprometheus.Option) *redlockprometheus.Metrics {
	m := redlockprometheus.New(opts...)
	for _, e := range []redlock.Event{
		{Kind: redlock.NodeAdded, Node: "a"},
		{Kind: redlock.NodeAdded, Node: "b"},
		{Kind: redlock.NodeAdded, Node: "c"},
		{Kind: redlock.NodeAdded, Node: "a"},
		{Kind: redlock.NodeRemoved, Node: "a"}, // A second Locker adds and removes node a.
		{Kind: redlock.NodeDown, Node: "a"},
		{Kind: redlock.NodeQuarantined, Node: "b"},
		{Kind: redlock.NodeRemoved, Node: "c"},
		{Kind: redlock.NodeSettled, Node: "b"},
		{Kind: redlock.NodeSettled, Node: "b", Err: errors.New("clocks")},
		{Kind: redlock.NodeUp, Node: "b"},
		{Kind: redlock.NodeMayEvict, Node: "b"},
		{Kind: redlock.ReleaseAbandoned, Node: "a"},
		{Kind: redlock.NodeDown, Node: "c"}, // a late event for a removed node
		{Kind: redlock.AcquireStarted},
		{Kind: redlock.TokenWrittenBack},
		{Kind: redlock.WaitStarted},
		{Kind: redlock.WaitStarted},
		{Kind: redlock.WaitEnded},
		{Kind: redlock.AcquireEnded, Duration: time.Second},
		{Kind: redlock.AcquireEnded},
		{Kind: redlock.AcquireEnded},
		{Kind: redlock.AcquireEnded},
		{Kind: redlock.AcquireEnded, Err: redlock.ErrHeld},
		{Kind: redlock.AcquireEnded, Err: errors.Join(context.Canceled, redlock.ErrNoQuorum)},
		{Kind: redlock.OverloadStarted},
		{Kind: redlock.OverloadStarted},
		{Kind: redlock.OverloadEnded},
		{Kind: redlock.AcquireEnded, Err: errors.Join(redlock.ErrNoQuorum, redlock.ErrOverloaded)},
		{Kind: redlock.RenewEnded},
		{Kind: redlock.RenewEnded, Err: redlock.ErrLost},
		{Kind: redlock.RenewEnded, Err: redlock.ErrClosed},
		{Kind: redlock.LockLost, Held: 2 * time.Second},
		{Kind: redlock.LockDetached},
		{Kind: redlock.ReleaseEnded},
	} {
		e.Name = "order/42"
		m.Observe(context.Background(), e)
	}
	return m
}

// assertMatchesGoldenFile compares the named metrics, or all metrics if none are named, with a file in testdata.
func assertMatchesGoldenFile(t *testing.T, m *redlockprometheus.Metrics, file string, names ...string) {
	t.Helper()
	want, err := os.ReadFile("testdata/" + file)
	if err := errors.Join(err, testutil.CollectAndCompare(m, strings.NewReader(string(want)), names...)); err != nil {
		t.Error(err)
	}
}

// A fixed list of lock and node events produces the expected value for every metric.
func TestObserve(t *testing.T) { assertMatchesGoldenFile(t, metricsWithSampleEvents(), "observed.txt") }

// WithNames adds a "lock" label to lock metrics, but not to node metrics. The series of a new label value start at 0,
// and invalid UTF-8 in labels is replaced.
func TestNames(t *testing.T) {
	m := metricsWithSampleEvents(redlockprometheus.WithNames(func(lock string) string { return strings.Split(lock, "/")[0] }))
	m.Observe(t.Context(), redlock.Event{Kind: redlock.AcquireStarted, Name: "caf\xe9/1"})
	m.Observe(t.Context(), redlock.Event{Kind: redlock.NodeAdded, Node: "\xe9"})
	assertMatchesGoldenFile(t, m, "names.txt", "redlock_locks_held", "redlock_locks_lost_total", "redlock_node_up")
}

// The quarantine gauge follows the latest state of a node, so a node that dies during a quarantine counts as down.
func TestQuarantineGauge(t *testing.T) {
	const header = `# HELP redlock_node_quarantined 1 if the node is quarantined, 0 if it is voting or down.
# TYPE redlock_node_quarantined gauge
`
	m := redlockprometheus.New()
	for _, step := range []struct {
		kind redlock.EventKind
		want int
	}{
		{redlock.NodeAdded, 0},
		{redlock.NodeQuarantined, 1},
		{redlock.NodeAdded, 1},
		{redlock.NodeDown, 0},
		{redlock.NodeQuarantined, 1},
		{redlock.NodeUp, 0},
	} {
		m.Observe(t.Context(), redlock.Event{Kind: step.kind, Node: "a"})
		want := header + fmt.Sprintf("redlock_node_quarantined{node=\"a\"} %d\n", step.want)
		if err := testutil.CollectAndCompare(m, strings.NewReader(want), "redlock_node_quarantined"); err != nil {
			t.Errorf("after %s: %v", step.kind, err)
		}
	}
}

// The gauges reflect a real Locker's lock and nodes. Close removes the node gauges, and a lock that it leaves to expire
// no longer counts as held.
func TestLocker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := redlockprometheus.New()
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		locker := fleet.Locker(t, redlock.WithNodeNames("a", "b", "c"), redlock.WithObserver(m.Observe))
		if _, err := locker.Lock(t.Context(), "order/42"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		assertMatchesGoldenFile(t, m, "held.txt", "redlock_locks_held", "redlock_node_up")
		locker.Close()
		assertMatchesGoldenFile(t, m, "closed.txt", "redlock_locks_held", "redlock_node_up", "redlock_node_quarantined")
	})
}
