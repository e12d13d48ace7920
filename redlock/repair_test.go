package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// The third node lacks the lock, and a competitor's key is there when the first repair comes.
func TestBlockedRepairIsRepeated(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]redlock.LockOption{"renewed": nil, "lease": redlock.Lease(defaultTTL)}, func(c *client, option redlock.LockOption) {
		c.plantForeignLock(250*ms, node2)
		lock := c.mustHoldOnAllNodes(option)
		c.assertNoError(lock.Extend(background))
		c.sleepUntil(400 * ms)
		c.assertEqual("nodes with the lock", c.nodesWithValue(lock.Value()), "[0 1 2]")
		c.assertNoRequestsFor(sec)
		c.unlockAndAssertClean(lock)
	})
}

func TestBlockedRepairIsNoProofOfALoss(t *testing.T) {
	holdWithBlockedRepair := func(c *client, foreignKeyStays time.Duration) *redlock.Lock {
		c.plantForeignLock(defaultTTL/3+foreignKeyStays, node2)
		lock := c.mustHoldOnAllNodes()
		c.models[0].wipeAndQuarantine(defaultTTL, dropCounters)
		c.sleepUntil(defaultTTL/3 + sec)
		return lock
	}
	modelNodes(3).subtest(t, "if the other key goes", func(c *client) { c.assertNoError(holdWithBlockedRepair(c, 300*ms).Extend(background)) })
	modelNodes(3).subtest(t, "unless it stays", func(c *client) { c.assertEndedWith(holdWithBlockedRepair(c, defaultTTL), redlock.ErrLost) })
}

func TestRepairThatMeetsTheNextHolderEndsTheLock(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.plantForeignLock(defaultTTL, node2)
		lock := c.mustHoldOnAllNodes()
		c.plantForeignLock(defaultTTL, node0)
		c.sleepUntil(defaultTTL/3 + 20*ms)
		c.assertEndedWith(lock, redlock.ErrLost)
		c.assertErrorContains(lock.Reason(), "held by another client")
	})
}
