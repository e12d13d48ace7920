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

// drowsyLink suspends the machine for a TTL, just after the next reading of the clock.
type drowsyLink struct {
	*link
	client *client
	armed  *atomic.Bool
}

func (n drowsyLink) Suspended() bootclock.Asleep {
	asleep := n.link.Suspended()
	if n.armed.Swap(false) {
		n.client.suspend(ttl)
	}
	return asleep
}

// The lock's time may run out after Unlock has found it held. A result of nil still means that
// the name is kept.
func TestMinHoldOfALockThatRunsOutDuringUnlock(t *testing.T) {
	modelled(3).play(t, func(other *client) {
		var armed atomic.Bool
		c := other.through(func(_ int, n *link) node.Node { return drowsyLink{n, other, &armed} })
		k := c.hold(redlock.MinHold(time.Minute))
		armed.Store(true)
		c.unlock(k)
		c.is(other.err(trying), redlock.ErrHeld)
	})
}

// This is how the docs of Do say to learn of a MinHold that was not confirmed. The error must not
// pass for a cancelled request.
func TestDoReportsAnUnconfirmedMinHold(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		err := c.Do(background, "x", func(ctx context.Context, k *redlock.Lock) error {
			c.set(dead, 0, 1)
			return k.Unlock(context.WithoutCancel(ctx))
		}, redlock.MinHold(time.Minute))
		c.is(err, redlock.ErrNoQuorum)
	})
}
