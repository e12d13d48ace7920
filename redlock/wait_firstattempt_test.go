package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// These tests show that a guess, and the attempt that a Fair call makes before it queues, do not harm the call.

// mustHoldWithoutSecondNode acquires the lock on the first and the third node, so that the vote of another call depends on
// the third. It also returns two clients that are subscribed.
func (c *client) mustHoldWithoutSecondNode() (lock *redlock.Lock, first, second *client) {
	c.setServerLatency(ms)
	first = c.newClient()
	second = c.newClient()
	first.subscribeByWaiting()
	second.subscribeByWaiting()
	time.Sleep(500 * ms) // A Locker that has just seen contention would queue without an attempt.
	c.setLinks(refuseConnections, node1)
	lock = c.mustAcquire(tryLock)
	c.setLinks(healthy, node1)
	return lock, first, second
}

// The holder lacks the second node, and the third is silent for the first caller, whose vote is therefore split.
func TestSplitVoteDoesNotKeepAFairCallOutOfTheQueue(t *testing.T) {
	embeddedNodes(3).run(t, func(holder *client) {
		lock, first, second := holder.mustHoldWithoutSecondNode()
		first.setLinks(dropRequests, node2)

		waitForFirst := first.startCallers(1, first.acquireAndHold(fairLock, 10*ms))
		time.Sleep(20 * ms)
		waitForSecond := second.startCallers(1, second.acquireAndHold(fairLock, 10*ms))
		time.Sleep(10 * ms)
		_ = lock.Unlock(background)
		holder.assertTrue(waitForFirst()[0].Before(waitForSecond()[0]), "the second call has overtaken the first")
	})
}

// Half of the permits are held on the first and the third node, and the third is silent.
func TestWrongGuessDoesNotWaitForASilentNode(t *testing.T) {
	const permits = 8
	calls := map[string]acquireFunc{"TryAcquire": tryAcquirePermit(permits), "Acquire": acquirePermit(permits)}
	forEachCase(t, embeddedNodes(3), calls, func(holder *client, acquire acquireFunc) {
		holder.setLinks(refuseConnections, node1)
		for range permits / 2 {
			holder.mustAcquire(tryAcquirePermit(permits), redlock.Lease(time.Hour))
		}
		for range 20 { // Each new client guesses another slot.
			c := holder.newClient()
			c.setLinks(dropRequests, node2)
			time.Sleep(20 * ms)
			c.resetStopwatch()
			permit := c.mustAcquire(acquire)
			c.assertElapsedBetween(0, 40*ms)
			_ = permit.Unlock(background)
		}
	})
}

// The calls have no time to subscribe, so they must keep searching after a wrong guess.
func TestFairCallsWithAShortWaitGetFreePermits(t *testing.T) {
	const permits = 40
	embeddedNodes(3).run(t, func(holder *client) {
		for range permits / 2 {
			holder.mustAcquire(tryAcquirePermit(permits))
		}
		var results []func() error
		for _, c := range holder.newDirectClients(15) {
			results = append(results, startCall(func(context.Context) error {
				return c.acquireErr(acquirePermit(permits), redlock.Fair(), redlock.Wait(ms))
			}))
			time.Sleep(137 * time.Microsecond)
		}
		for _, result := range results {
			holder.assertNoError(result())
		}
	})
}

// Later calls may overtake a Fair call until it is in the queue, so it tries only its guess and one listed slot.
func TestFairCallQueuesAfterTwoLostRounds(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := direct.withEditedReplies(func(req protocol.Request, reply *protocol.Reply) {
			if req.Standing == protocol.Yielding {
				*reply = protocol.Reply{Vote: quorum.Refused, Sent: true}
			}
		})
		c.mustAcquire(acquirePermit(10), redlock.Fair())
		yieldingRounds := 0
		for _, req := range c.sentRequests(protocol.OpAcquire, node0) {
			if req.Standing == protocol.Yielding {
				yieldingRounds++
			}
		}
		c.assertEqual("rounds before the call queues", yieldingRounds, 2)
	})
}

// The only waiter is partitioned, so its entry stays in the queue. It needs one of the five free permits.
func TestFairCallWithoutTimeToQueueTakesASparePermit(t *testing.T) {
	const permits = 5
	embeddedNodes(3).run(t, func(c *client) {
		var held []*redlock.Lock
		for range permits {
			held = append(held, c.mustAcquire(tryAcquirePermit(permits)))
		}
		other := c.newClient()
		waiter := other.enqueueWaiter(acquirePermit(permits), redlock.Fair())
		other.setLinks(dropRequests)
		c.unlock(held...)
		time.Sleep(20 * ms)
		c.assertNoError(c.acquireErr(acquirePermit(permits), redlock.Fair(), redlock.Wait(ms)))
		waiter.cancel()
		c.assertErrorIs(waiter.waitForResult(), context.Canceled, redlock.ErrHeld)
	})
}

// A near node has a leftover key, so the call needs the vote of the distant node. It has no time to subscribe.
func TestFairCallWithAShortWaitCompletesItsFirstAttempt(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.setLinks(latency(20*ms, 20*ms), node2)
		c.plantForeignLock(time.Hour, node0)
		c.assertNoError(c.acquireErr(fairLock, redlock.Wait(60*ms)))
	})
}

// The permits are held on the first and the third node, so only the silent third node could show a free slot.
func TestFullSemaphoreWaitsForASilentNodeOnlyOnce(t *testing.T) {
	const permits = 4
	embeddedNodes(3).run(t, func(holder *client) {
		holder.setLinks(refuseConnections, node1)
		for range permits {
			holder.mustAcquire(tryAcquirePermit(permits), redlock.Lease(defaultTTL))
		}
		time.Sleep(sec) // Fresh keys would look like a tie.
		c := holder.newClient()
		c.setLinks(dropRequests, node2)
		c.resetStopwatch()
		c.assertErrorIs(c.acquireErr(tryAcquirePermit(permits)), redlock.ErrHeld)
		c.assertElapsedBetween(0, 300*ms)
	})
}

// The waiting reader is partitioned, so its entry stays in the queue after the lock has become a shared one.
func TestNestedFairReadLockIsNotRefusedForAWaitingReader(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		outer := c.mustAcquire(tryLock)
		other := c.newClient()
		waiter := other.enqueueWaiter(acquireNamed("x", (*redlock.Locker).RLock))
		other.setLinks(dropRequests)
		c.assertNoError(outer.Downgrade(background))
		inner, err := c.RLock(outer.Context(), "x", redlock.Fair())
		c.assertNoError(err)
		if err == nil {
			c.unlock(inner)
		}
		waiter.cancel()
		_ = waiter.waitForResult()
	})
}

// The holder lacks the second node, and the third is distant, so an attempt would take half of the first call's time.
func TestFairCallWithAShortWaitKeepsItsPlace(t *testing.T) {
	embeddedNodes(3).run(t, func(holder *client) {
		lock, first, second := holder.mustHoldWithoutSecondNode()
		first.setLinks(latency(60*ms, 60*ms), node2)

		waitForFirst := first.startCallers(1, first.acquireAndHold(fairLock, 10*ms, redlock.Wait(240*ms)))
		time.Sleep(30 * ms)
		waitForSecond := second.startCallers(1, second.acquireAndHold(fairLock, 10*ms))
		time.Sleep(50 * ms)
		_ = lock.Unlock(background)
		holder.assertTrue(waitForFirst()[0].Before(waitForSecond()[0]), "the second call has overtaken the first")
	})
}

// A near node has a leftover key, so Resume needs the vote of the distant node. It cannot queue instead.
func TestResumeWithFairWaitsForADistantNode(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.setLinks(latency(20*ms, 20*ms), node2)
		c.plantForeignLock(time.Hour, node0)
		value, err := c.mustAcquire(fairLock).Detach()
		c.assertNoError(err)
		c.unlock(c.mustLock(c.Resume(background, "x", value, redlock.Fair())))
	})
}

// A near node has a leftover key. After an abandoned split vote, the Wait would end during the next round.
func TestSplitVoteDoesNotUseUpTheWaitOfAFairCall(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.setServerLatency(ms)
		c.subscribeByWaiting()
		time.Sleep(500 * ms)
		c.plantForeignLock(time.Hour, node0)
		c.setLinks(latency(70*ms, 70*ms), node2)
		c.assertNoError(c.acquireErr(fairLock, redlock.Wait(300*ms)))
	})
}

// Only the queue could show that the waiter has crashed, and the call has no time to join it.
func TestCrashedWaiterDoesNotBlockAFairCallWithAShortWait(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.mustAcquire(tryLock, redlock.Lease(sec))
		crashed := c.newClient()
		waiter := crashed.enqueueWaiter(fairLock)
		crashed.setLinks(refuseConnections)
		_ = crashed.Close()
		c.assertErrorIs(waiter.waitForResult(), redlock.ErrClosed)
		time.Sleep(sec)
		c.assertTrue(c.queueEntryCount() > 0, "the entry of the crashed waiter has expired")
		c.assertNoError(c.newClient().acquireErr(fairLock, redlock.Wait(100*ms)))
	})
}
