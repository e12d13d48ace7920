package acceptance_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// firewall refuses the connections to some nodes, and counts them.
type firewall struct {
	closed  atomic.Bool
	refused atomic.Int64
}

// lockerBehindFirewall returns a Locker whose first nodeCount nodes are behind the firewall, and closes the firewall.
// The Locker retries only once a second.
func (t *fixture) lockerBehindFirewall(f *firewall, nodeCount int) *redlock.Locker {
	guarded := t.clientsWith(func(o *redis.Options) {
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if !f.closed.Load() {
				return dial(ctx, network, addr)
			}
			f.refused.Add(1)
			return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
		}
	})
	clients := append(guarded[:nodeCount], t.Clients()[nodeCount:]...)
	locker := t.mustBootstrap(t.lockerFromClients(clients, minuteTTL, withShortNodeTimeout, redlock.WithRetry(func(int) time.Duration {
		return time.Second
	})))
	f.closed.Store(true)
	forEach(t.Nodes()[:nodeCount], (*server).ResetConnections)
	return locker
}

// requireLockPromptlyAfterOutage calls Lock, and calls end after the outage. Lock must succeed within 50 ms of that.
func (t *fixture) requireLockPromptlyAfterOutage(locker *redlock.Locker, outage time.Duration, end func()) {
	t.Helper()
	began := time.Now()
	time.AfterFunc(outage, end)
	_, err := locker.Lock(t.ctx(), "x")
	require.NoError(t, err)
	if delay := time.Since(began) - outage; delay < 0 || delay > 50*time.Millisecond {
		t.Errorf("the lock came %v after an outage of %v", delay, outage)
	}
}

// A waiting call succeeds within 50 ms after the nodes recover, whether they refused connections or were paused.
func TestFirstLockAfterAnOutage(t *testing.T) {
	t.Parallel()
	for outage := 6010 * time.Millisecond; outage < 7*time.Second; outage += 330 * time.Millisecond {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			var f firewall
			t.requireLockPromptlyAfterOutage(t.lockerBehindFirewall(&f, 3), outage, func() { f.closed.Store(false) })
		})
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			locker := t.newLocker(minuteTTL, withShortNodeTimeout)
			forEach(t.Nodes(), (*server).Pause)
			t.requireLockPromptlyAfterOutage(locker, outage, func() { forEach(t.Nodes(), (*server).Resume) })
		})
	}
}

// Nodes that are down are probed frequently only while calls fail for lack of a quorum. The test counts the dials per
// node in the sixth second of an outage.
func TestProbesAreUrgentOnlyWhileCallsLackAMajority(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		nodesDown          int
		callsContinue      bool
		minDials, maxDials int64
	}{
		"a minority is down": {nodesDown: 2, callsContinue: true, minDials: 1, maxDials: 2},
		"calls have stopped": {nodesDown: 3, callsContinue: false, minDials: 1, maxDials: 2},
		"calls fail":         {nodesDown: 3, callsContinue: true, minDials: 20, maxDials: 26},
	} {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			var f firewall
			locker := t.lockerBehindFirewall(&f, tc.nodesDown)
			for tenths := range 60 {
				if tenths == 50 {
					f.refused.Store(0)
				}
				if tenths < 10 || tc.callsContinue {
					_ = locker.Ready(t.ctx())
				}
				time.Sleep(100 * time.Millisecond)
			}
			if dials := f.refused.Load() / int64(tc.nodesDown); dials < tc.minDials || dials > tc.maxDials {
				t.Errorf("%s: %d dials to a node in a second, want %d to %d", name, dials, tc.minDials, tc.maxDials)
			}
		})
	}
}
