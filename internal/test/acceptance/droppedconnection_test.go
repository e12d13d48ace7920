package acceptance_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// droppingFirewall drops a connection without notifying either side. Setting dropNext drops the next connection that is
// written to.
type droppingFirewall struct{ dropNext atomic.Bool }

func (f *droppingFirewall) install(o *redis.Options) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return &droppableConn{Conn: conn, firewall: f}, err
	}
}

type droppableConn struct {
	net.Conn
	firewall *droppingFirewall
	dropped  bool
}

func (c *droppableConn) Write(p []byte) (int, error) {
	c.dropped = c.dropped || c.firewall.dropNext.Swap(false)
	if c.dropped {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// A call on a dropped connection succeeds on a new one, after three quarters of the stall timeout.
func TestSilentlyDroppedConnectionIsReplaced(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(redis.UniversalClient) redis.UniversalClient{
		"own connections": func(c redis.UniversalClient) redis.UniversalClient { return c },
		"the application's pool": func(c redis.UniversalClient) redis.UniversalClient {
			return struct{ redis.UniversalClient }{c}
		},
	} {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			var f droppingFirewall
			locker := t.lockerWithDefaults([]redis.UniversalClient{wrap(t.clientsWith(f.install)[0])})
			f.dropNext.Store(true)
			t.assertDuration(name, defaultStallTimeout*3/4, func() { t.mustUnlock(t.mustTryAcquire(locker, "x")) })
		})
	}
}

// The lock would expire before the Locker's stall timeout, so its renewal must replace the connection sooner.
func TestShortLockOutlivesADroppedConnection(t *testing.T) {
	t.Parallel()
	// The periodic check, which comes 900 ms after the lock, meets the dropped connection before or after the renewal.
	for _, dropAt := range []time.Duration{100 * time.Millisecond, 800 * time.Millisecond} {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			var f droppingFirewall
			locker := t.lockerWithDefaults(t.clientsWith(f.install)[:1])
			held := t.mustLock(locker.TryLock(t.ctx(), "x", redlock.TTL(2*time.Second)))
			time.Sleep(dropAt)
			f.dropNext.Store(true)
			time.Sleep(5 * time.Second)
			t.mustUnlock(held)
		})
	}
}

// A proxy that has lost its backend may accept connections, and never answer on them.
func TestLockOutlivesAnOutageThatSwallowsHandshakes(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		var swallows atomic.Bool
		locker := t.lockerWithDefaults(t.clientsWith(func(o *redis.Options) {
			dial := o.Dialer
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if !swallows.Load() {
					return dial(ctx, network, addr)
				}
				near, far := net.Pipe()
				go io.Copy(io.Discard, far)
				return near, nil
			}
		})[:1])
		lock := t.mustTryAcquire(locker, "x")
		time.Sleep(3 * time.Second) // The first renewal is about to be due.
		swallows.Store(true)
		t.Node(0).Cut()
		time.Sleep(4 * time.Second)
		swallows.Store(false)
		t.Node(0).Mend()
		time.Sleep(10 * time.Second)
		t.mustUnlock(lock)
	})
}

// The lease would expire before the stall timeout, so Extend must replace the connection sooner.
func TestLateExtendReplacesADroppedConnection(t *testing.T) {
	t.Parallel()
	const lease = 10 * time.Second
	for _, left := range []time.Duration{2 * time.Second, 800 * time.Millisecond} {
		// With an earlier drop, the extension is queued behind the periodic check.
		for _, droppedFor := range []time.Duration{0, 1100 * time.Millisecond} {
			for _, isWrapped := range []bool{false, true} {
				runOnFiveSimulatedNodes(t, func(t *fixture) {
					var f droppingFirewall
					clients := t.clientsWith(f.install)[:1]
					if isWrapped {
						clients[0] = struct{ redis.UniversalClient }{clients[0]}
					}
					lock := t.mustLock(t.lockerWithDefaults(clients).TryLock(t.ctx(), "a", redlock.Lease(lease)))
					time.Sleep(lease - left - droppedFor)
					f.dropNext.Store(true)
					time.Sleep(droppedFor)
					err := lock.Extend(t.ctx())
					t.assertTrue(err == nil, "%v left, dropped for %v, wrapped %t: %v", left, droppedFor, isWrapped, err)
					time.Sleep(lease) // The pool's call on the dropped connection ends.
				})
			}
		}
	}
}
