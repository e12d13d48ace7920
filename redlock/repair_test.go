package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// The third node lacks the lock, and a rival's key is there when the first repair comes.
func TestBlockedRepairIsRepeated(t *testing.T) {
	rows(t, modelled(3), map[string]redlock.LockOption{"renewed": nil, "lease": redlock.Lease(ttl)}, func(c *client, option redlock.LockOption) {
		c.seize(250*ms, 2)
		k := c.hold(option)
		c.ok(k.Extend(background))
		c.at(400 * ms)
		c.same("nodes with the lock", c.have(k.Value()), "[0 1 2]")
		c.silent(sec)
		c.done(k)
	})
}

func TestBlockedRepairIsNoProofOfALoss(t *testing.T) {
	beside := func(c *client, rivalStays time.Duration) *redlock.Lock {
		c.seize(ttl/3+rivalStays, 2)
		k := c.hold()
		c.masters[0].wipe(ttl, true)
		c.at(ttl/3 + sec)
		return k
	}
	modelled(3).run(t, "if the other key goes", func(c *client) { c.ok(beside(c, 300*ms).Extend(background)) })
	modelled(3).run(t, "unless it stays", func(c *client) { c.ended(beside(c, ttl), redlock.ErrLost) })
}

func TestRepairThatMeetsTheNextHolderEndsTheLock(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.seize(ttl, 2)
		k := c.hold()
		c.seize(ttl, 0)
		c.at(ttl/3 + 20*ms)
		c.ended(k, redlock.ErrLost)
		c.says(k.Reason(), "held by another client")
	})
}
