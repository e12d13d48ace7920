package acceptance_test

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/redis/go-redis/v9"
)

// lateGrantConn delays handoff messages.
type lateGrantConn struct {
	net.Conn
	delay time.Duration
}

func (c lateGrantConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte("granted")) {
		time.Sleep(c.delay)
	}
	return n, err
}

// One node's handoff message arrives after the waiter has acquired, extended and detached the lock. The Locker must not
// respond with a release, which would leave a tombstone, so that the next catch-up would free the lock on all nodes
// (R19). A tombstone records that a value was released, and a catch-up copies long locks to a restarted node.
func TestLateHandoffMessageDoesNotReleaseADetachedLongLock(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "the message comes after the MaxTTL", lowMaxTTL, func(t *fixture) {
		options := t.Node(2).Options()
		dial := options.Dialer
		if dial == nil {
			dial = new(net.Dialer).DialContext
		}
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return lateGrantConn{Conn: conn, delay: 2 * lowMaxTTL}, err
		}
		late := redis.NewClient(options)
		defer late.Close()
		waiter := t.shortQuarantineLocker(append(t.Clients()[:2:2], late), lowMaxTTL)
		defer waiter.Close()

		// A holder hands a lock off only if it has waited itself.
		service := t.threeNodeLocker(lowMaxTTL)
		t.mustTryAcquire(waiter, "lock:a", redlock.Lease(time.Second))
		previous := t.mustAcquire(service, "lock:a")
		time.AfterFunc(time.Second, func() { _ = previous.Unlock(t.ctx()) })
		lock := t.mustAcquire(waiter, "lock:a")
		require.NoError(t, lock.ExtendFor(t.ctx(), time.Hour))
		require.NoError(t, errOf(lock.Detach()))

		time.Sleep(3 * lowMaxTTL)
		t.rollingRestartEmpty(0)
		t.requireHeld(service, "lock:a")
	})
}
