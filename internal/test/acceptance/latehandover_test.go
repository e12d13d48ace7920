package acceptance_test

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/redis/go-redis/v9"
)

// lateGrantConn holds back the messages about hand-overs.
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

// A release on that one node would leave a tombstone, and the next catch-up would free the name on all nodes (R19).
func TestLateHandOverMessageLeavesADetachedLongLockAlone(t *testing.T) {
	t.Parallel()
	onThree(t, "the message comes after the MaxTTL", least, func(t *bed) {
		options := t.Node(2).Options()
		dial := options.Dialer
		if dial == nil {
			dial = new(net.Dialer).DialContext
		}
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return lateGrantConn{Conn: conn, delay: 2 * least}, err
		}
		late := redis.NewClient(options)
		defer late.Close()
		waiter := t.clientOf(append(t.Clients()[:2:2], late), least)
		defer waiter.Close()

		// Only a holder that has waited itself hands over.
		service := t.client(least)
		t.try(waiter, "lock:a", redlock.Lease(time.Second))
		previous := t.lock(service, "lock:a")
		time.AfterFunc(time.Second, func() { _ = previous.Unlock(t.ctx()) })
		k := t.lock(waiter, "lock:a")
		t.ok(k.ExtendFor(t.ctx(), time.Hour))
		t.ok(errOf(k.Detach()))

		time.Sleep(3 * least)
		t.emptyOneByOne(0)
		t.isHeld(service, "lock:a")
	})
}
