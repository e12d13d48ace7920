package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// enqueueBehindSubscribedHolder returns a lock that will be handed off, and a call of c that waits for it. If permits is not 0, the lock is a permit of a semaphore of that size whose other permits are held by foreign clients.
func (c *client) enqueueBehindSubscribedHolder(permits int) (held *redlock.Lock, acquire acquireFunc, pending *waiter) {
	acquire = blockingLock
	if permits > 0 {
		acquire = acquirePermit(permits)
	}
	for slot := 1; slot < permits; slot++ {
		for _, s := range c.servers {
			s.put(keyspace.Slot("x:{x}:permit", slot), "stranger", time.Hour)
		}
	}
	first := c.mustAcquire(acquire)
	held = c.newClient().enqueueWaiter(acquire).mustAcquireAfterUnlock(first)
	return held, acquire, c.enqueueWaiter(acquire)
}

// The waiter's Locker is partitioned during the handoff, and the call gives up. After the partition heals, the next waiter must get the lock without waiting for the key to expire.
func TestKeyHandedToADepartedWaiterIsFound(t *testing.T) {
	for _, permits := range []int{0, 2, 101} {
		for _, anotherWaits := range []bool{false, true} {
			embeddedNodes(1).subtest(t, fmt.Sprint(permits, " permits, another call waits: ", anotherWaits), func(c *client) {
				held, acquire, pending := c.enqueueBehindSubscribedHolder(permits)
				var next *waiter
				if anotherWaits {
					next = c.enqueueWaiter(acquire)
				} else {
					next = c.newClient().enqueueWaiter(acquire)
				}
				c.setLinks(dropMessages)
				c.setLinks(dropRequests)
				c.unlock(held)
				pending.cancel()
				time.Sleep(5 * sec)
				next.requireWaiting()
				c.setLinks(healthy)
				c.resetStopwatch()
				next.waitForLock()
				c.assertElapsedBetween(0, 1500*ms)
			})
		}
	}
}

// One node hands the key off, and the waiter releases that minority grant. The other nodes hand off only afterwards, and their messages are lost. The waiter must still get the lock promptly.
func TestKeyHandedOffAfterItsReturnIsReleasedAgain(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder, held, pending := c.enqueueBehindHolder()
		holder.setLinks(latency(100*ms, 0), node1, node2)
		c.setLinks(dropMessagesOfKind(node.Granted), node1, node2)
		pending.mustAcquireAfterUnlock(held)
		c.assertElapsedBetween(0, 1500*ms)
	})
}

func TestSubscriptionOutlastsAStall(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		first := c.mustAcquire(blockingLock)
		held := c.newDirectClient().enqueueWaiter(blockingLock).mustAcquireAfterUnlock(first)
		pending := c.newDirectClient().enqueueWaiter(blockingLock)
		c.embedded.Node(0).Pause()
		time.Sleep(1400 * ms)
		c.embedded.Node(0).Resume()
		time.Sleep(10 * ms)
		pending.mustAcquireAfterUnlock(held)
		c.assertElapsed(2 * ms)
	})
}
