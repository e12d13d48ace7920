package redlock_test

import (
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// In these tests two sides reach different majorities, which share the node in the middle.

// partitionFrom drops all traffic between c and node i, without the node noticing.
func (c *client) partitionFrom(i int) {
	c.setLinks(dropRequests, i)
	c.setLinks(dropMessages, i)
}

// The holder's value stays on the third node, which only the waiter reaches.
func TestWaiterReleasesWhatTheHolderCannotReach(t *testing.T) {
	forEachValue(t, embeddedNodes(3), []int{0, 2}, func(c *client, permits int) {
		held, _, pending := c.enqueueBehindSubscribedHolder(permits)
		holder := c.clients[len(c.clients)-1]
		holder.partitionFrom(node2)
		c.partitionFrom(node0)
		pending.mustAcquireAfterUnlock(held)
		c.assertElapsedBetween(0, sec)
	})
}

// A holder that cannot reach a node asks waiters to release its value there. This also works for a later waiter.
func TestRelayReachesAWaiterThatComesLater(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder, held, pending := c.enqueueBehindHolder()
		pending.cancel()
		time.Sleep(100 * ms)
		holder.partitionFrom(node2)
		c.partitionFrom(node0)
		c.unlock(held)
		time.Sleep(2 * sec)
		c.resetStopwatch()
		c.mustAcquire(blockingLock)
		c.assertElapsedBetween(0, 2*sec)
	})
}

// The first node hands the key to a waiter that does not reach it, and that gives up afterwards.
func TestOtherWaitersReleaseAHandoffThatCannotBeTakenUp(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder, held, pending := c.enqueueBehindHolder()
		next := holder.enqueueWaiter(blockingLock)
		holder.partitionFrom(node2)
		c.partitionFrom(node0)
		time.AfterFunc(50*ms, pending.cancel)
		next.mustAcquireAfterUnlock(held)
		c.assertElapsedBetween(0, sec)
	})
}

func TestBothSidesOfAPartitionGetTurns(t *testing.T) {
	forEachCase(t, embeddedNodes(5), map[string]acquireFunc{"lock": blockingLock, "permit": acquirePermit(1)}, func(c *client, acquire acquireFunc) {
		var callers sync.WaitGroup
		end := c.ctxWithTimeout(4 * sec)
		for _, unreachable := range [][]int{{0, 1}, {3, 4}} {
			side := c.newClient(redlock.WithRevocation()) // It subscribes immediately.
			side.unlock(side.mustAcquire(tryLock))
			time.Sleep(100 * ms)
			for _, i := range unreachable {
				side.setLinks(refuseConnections, i)
				side.links[i].reportSubscribed(false)
			}
			for range 3 {
				time.Sleep(ms)
				callers.Go(func() {
					time.Sleep(300 * ms)
					turns := 0
					for end.Err() == nil {
						if lock, err := acquire(side, end); err == nil {
							turns++
							time.Sleep(50 * ms)
							c.unlock(lock)
						}
					}
					c.assertTrue(turns >= 4, "a caller without the nodes %v has had %d turns", unreachable, turns)
				})
			}
		}
		callers.Wait()
	})
}

// The holder has never waited, and so is not subscribed.
func TestEachRelayedValueIsReleasedOnce(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		holder := c.newDirectClient()
		readers := []*redlock.Lock{holder.mustAcquire(blockingRLock), holder.mustAcquire(blockingRLock), holder.mustAcquire(blockingRLock)}
		time.Sleep(100 * ms)
		c.enqueueWaiter(blockingLock)
		c.embedded.Node(2).Cut()
		c.unlock(readers[:2]...)
		time.Sleep(defaultTTL)
		for _, lock := range readers[:2] {
			releases := c.requestsMatching(func(s sentRequest) bool { return s.Value == lock.Value() }, 2)
			c.assertEqual("releases", len(releases), 1)
		}
	})
}
