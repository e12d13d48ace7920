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

// forgetfulFirewall drops a connection, and tells neither side.
type forgetfulFirewall struct{ forgetsNext atomic.Bool }

func (f *forgetfulFirewall) guard(o *redis.Options) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return &forgettableConn{Conn: conn, firewall: f}, err
	}
}

type forgettableConn struct {
	net.Conn
	firewall  *forgetfulFirewall
	forgotten bool
}

func (c *forgettableConn) Write(p []byte) (int, error) {
	c.forgotten = c.forgotten || c.firewall.forgetsNext.Swap(false)
	if c.forgotten {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestConnectionThatWasDroppedInSilenceIsReplaced(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(redis.UniversalClient) redis.UniversalClient{
		"own connections":    func(c redis.UniversalClient) redis.UniversalClient { return c },
		"the program's pool": func(c redis.UniversalClient) redis.UniversalClient { return struct{ redis.UniversalClient }{c} },
	} {
		inBubble(t, func(t *bed) {
			var f forgetfulFirewall
			l := t.lockerWithDefaults([]redis.UniversalClient{wrap(t.clientsWith(f.guard)[0])})
			f.forgetsNext.Store(true)
			t.takes(name, defaultStallTimeout*3/4, func() { t.unlock(t.try(l, "x")) })
		})
	}
}

// The lock would expire before the connection has been silent for the Locker's stall timeout.
func TestShortLockOutlivesADroppedConnection(t *testing.T) {
	t.Parallel()
	// The periodic check, which comes 900 ms after the lock, meets the dropped connection before or after the renewal.
	for _, dropAt := range []time.Duration{100 * time.Millisecond, 800 * time.Millisecond} {
		inBubble(t, func(t *bed) {
			var f forgetfulFirewall
			l := t.lockerWithDefaults(t.clientsWith(f.guard)[:1])
			held := t.got(l.TryLock(t.ctx(), "x", redlock.TTL(2*time.Second)))
			time.Sleep(dropAt)
			f.forgetsNext.Store(true)
			time.Sleep(5 * time.Second)
			t.unlock(held)
		})
	}
}

// A proxy that has lost its backend may accept connections, and never answer on them.
func TestLockOutlivesAnOutageThatSwallowsHandshakes(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		var swallows atomic.Bool
		l := t.lockerWithDefaults(t.clientsWith(func(o *redis.Options) {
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
		k := t.try(l, "x")
		time.Sleep(3 * time.Second) // The first renewal is about to be due.
		swallows.Store(true)
		t.Node(0).Cut()
		time.Sleep(4 * time.Second)
		swallows.Store(false)
		t.Node(0).Mend()
		time.Sleep(10 * time.Second)
		t.unlock(k)
	})
}

// The lease would expire before its connection has been silent for the stall timeout.
func TestLateExtendReplacesADroppedConnection(t *testing.T) {
	t.Parallel()
	const lease = 10 * time.Second
	for _, left := range []time.Duration{2 * time.Second, 800 * time.Millisecond} {
		// With an earlier drop, the extension is queued behind the periodic check.
		for _, droppedFor := range []time.Duration{0, 1100 * time.Millisecond} {
			for _, isWrapped := range []bool{false, true} {
				inBubble(t, func(t *bed) {
					var f forgetfulFirewall
					clients := t.clientsWith(f.guard)[:1]
					if isWrapped {
						clients[0] = struct{ redis.UniversalClient }{clients[0]}
					}
					lock := t.got(t.lockerWithDefaults(clients).TryLock(t.ctx(), "a", redlock.Lease(lease)))
					time.Sleep(lease - left - droppedFor)
					f.forgetsNext.Store(true)
					time.Sleep(droppedFor)
					err := lock.Extend(t.ctx())
					t.check(err == nil, "%v left, dropped for %v, wrapped %t: %v", left, droppedFor, isWrapped, err)
					time.Sleep(lease) // The pool's call on the dropped connection ends.
				})
			}
		}
	}
}
