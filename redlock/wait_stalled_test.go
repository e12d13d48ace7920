package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// R14: with a node down, the second of two dead waiters inherits the stall time of the first, and is passed while its
// entry is still in the queues. A handoff to that waiter would block the lock for a TTL.
func TestLockIsNotHandedOffToAPassedWaiterThatMayBeDead(t *testing.T) {
	embeddedNodes(3).run(t, func(holder *client) {
		enqueue := func() (*client, *waiter) {
			c := holder.newClient()
			c.setLinks(refuseConnections, node2)
			return c, c.enqueueWaiter(blockingLock, redlock.Fair())
		}
		goOffline := func(c *client) {
			c.partitionFrom(node0)
			c.partitionFrom(node1)
		}
		holder.mustAcquire(blockingLock, redlock.Lease(time.Second))
		firstToDie, first := enqueue()
		defer first.cancel()
		goOffline(firstToDie)
		secondToDie, second := enqueue()
		defer second.cancel()
		_, passing := enqueue()
		_, other := enqueue()
		time.Sleep(2400 * ms)
		goOffline(secondToDie)

		// Both live calls find the queue stalled at the same time, so either may acquire first.
		select {
		case <-passing.returned:
		case <-other.returned:
			passing, other = other, passing
		}
		holder.assertElapsedBetween(5*sec, 5500*ms)
		lock := other.mustAcquireAfterUnlock(passing.waitForLock())
		holder.assertElapsedBetween(0, 2*heartbeatInterval)
		holder.unlock(lock)
	})
}
