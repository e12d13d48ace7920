package acceptance_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// firewall refuses the connections to some nodes, and counts them.
type firewall struct {
	closed  atomic.Bool
	refused atomic.Int64
}

// lockerBehind returns a Locker whose first nodes are behind the firewall, which it closes. The Locker retries only
// once a second.
func (t *bed) lockerBehind(f *firewall, nodeCount int) *redlock.Locker {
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
	l := t.bootstrap(t.lockerOf(clients, long, brisk, redlock.WithRetry(func(int) time.Duration { return time.Second })))
	f.closed.Store(true)
	each(t.Nodes()[:nodeCount], (*server).ResetConnections)
	return l
}

// lockAcross checks that a call has its lock within 50 ms after an outage has ended.
func (t *bed) lockAcross(l *redlock.Locker, outage time.Duration, end func()) {
	t.Helper()
	began := time.Now()
	time.AfterFunc(outage, end)
	_, err := l.Lock(t.ctx(), "x")
	t.ok(err)
	if delay := time.Since(began) - outage; delay < 0 || delay > 50*time.Millisecond {
		t.Errorf("the lock came %v after an outage of %v", delay, outage)
	}
}

func TestFirstLockAfterAnOutage(t *testing.T) {
	t.Parallel()
	for outage := 6010 * time.Millisecond; outage < 7*time.Second; outage += 330 * time.Millisecond {
		inBubble(t, func(t *bed) {
			var f firewall
			t.lockAcross(t.lockerBehind(&f, 3), outage, func() { f.closed.Store(false) })
		})
		inBubble(t, func(t *bed) {
			l := t.locker(long, brisk)
			each(t.Nodes(), (*server).Pause)
			t.lockAcross(l, outage, func() { each(t.Nodes(), (*server).Resume) })
		})
	}
}

func TestProbesAreUrgentOnlyWhileCallsLackAMajority(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodesDown   int
		callsGoOn   bool
		least, most int64
	}{
		"a minority is down":  {nodesDown: 2, callsGoOn: true, least: 1, most: 2},
		"the calls have gone": {nodesDown: 3, callsGoOn: false, least: 1, most: 2},
		"calls fail":          {nodesDown: 3, callsGoOn: true, least: 20, most: 26},
	} {
		inBubble(t, func(t *bed) {
			var f firewall
			l := t.lockerBehind(&f, c.nodesDown)
			for tenths := range 60 {
				if tenths == 50 {
					f.refused.Store(0)
				}
				if tenths < 10 || c.callsGoOn {
					_ = l.Ready(t.ctx())
				}
				time.Sleep(100 * time.Millisecond)
			}
			if dials := f.refused.Load() / int64(c.nodesDown); dials < c.least || dials > c.most {
				t.Errorf("%s: %d dials to a node in a second, want %d to %d", name, dials, c.least, c.most)
			}
		})
	}
}
