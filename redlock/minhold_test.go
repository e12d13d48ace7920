package redlock_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// suspendingLink suspends the machine for a TTL, just after the next reading of the clock.
type suspendingLink struct {
	*link
	client *client
	armed  *atomic.Bool
}

func (n suspendingLink) Suspended() bootclock.Asleep {
	asleep := n.link.Suspended()
	if n.armed.Swap(false) {
		n.client.suspendHost(defaultTTL)
	}
	return asleep
}

// The lock may expire after Unlock has found it held. A nil result must still mean that the MinHold is in place.
func TestMinHoldOfALockThatExpiresDuringUnlock(t *testing.T) {
	modelNodes(3).run(t, func(other *client) {
		var armed atomic.Bool
		c := other.withWrappedLinks(func(_ int, n *link) node.Node { return suspendingLink{n, other, &armed} })
		lock := c.mustHoldOnAllNodes(redlock.MinHold(time.Minute))
		armed.Store(true)
		c.unlock(lock)
		c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
	})
}

// The documentation of Do recommends this way to detect an unconfirmed MinHold. The error must not match context.Canceled.
func TestDoReportsAnUnconfirmedMinHold(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		err := c.Do(background, "x", func(ctx context.Context, lock *redlock.Lock) error {
			c.setLinks(refuseConnections, node0, node1)
			return lock.Unlock(context.WithoutCancel(ctx))
		}, redlock.MinHold(time.Minute))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
	})
}
