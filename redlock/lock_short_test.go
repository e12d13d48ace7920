package redlock_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// A short lock is one that does not outlast two node timeouts, which by default are half a second.

var blockingCalls = map[string]acquireFunc{
	"Lock":    blockingLock,
	"Fair":    fairLock,
	"RLock":   blockingRLock,
	"Acquire": acquirePermit(2),
}

func TestShortLeaseEndsWithItsValidity(t *testing.T) {
	forEachValue(t, modelNodes(3), []time.Duration{10 * ms, 100 * ms, 500 * ms}, func(c *client, d time.Duration) {
		lock := c.mustAcquire(tryLock, redlock.Lease(d))
		validity := d - d/100 - 2*ms
		c.assertValidUntil(lock, validity)
		c.sleepUntil(validity - 1)
		c.assertNoError(lock.Err())
		c.sleepUntil(validity)
		c.assertEndedWith(lock, redlock.ErrLost)
		c.healAndAssertClean()
	})
}

func TestShortTTLIsRenewed(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		lock := c.newDirectClient().mustAcquire(blockingLock, redlock.TTL(100*ms))
		c.sleepUntil(2 * sec)
		c.assertNoError(lock.ExtendFor(background, 100*ms))
		c.unlockAndAssertClean(lock)
	})
}

func TestWaitersForShortLeasesTakeTurns(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		var holders atomic.Int32
		var clients sync.WaitGroup
		for range 3 {
			other := c.newDirectClient()
			clients.Go(func() {
				for range 4 {
					lock, err := other.Lock(background, "x", redlock.Lease(100*ms), redlock.Wait(sec))
					c.assertNoError(err)
					c.assertEqual("holders", holders.Add(1), 1)
					c.assertTrue(time.Until(lock.Until()) >= 70*ms, "only %v are left", time.Until(lock.Until()))
					time.Sleep(60 * ms)
					holders.Add(-1)
					c.assertNoError(lock.Unlock(background))
				}
			})
		}
		clients.Wait()
		c.healAndAssertClean()
	})
}

func TestWaiterForAShortLeaseDoesNotFloodTheNodes(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		_, held, pending := c.enqueueBehindHolder(redlock.Lease(20 * ms))
		before := c.broadcastCount(protocol.OpPoll)
		time.Sleep(sec)
		c.assertTrue(c.broadcastCount(protocol.OpPoll)-before <= 20, "%d polls in a second", c.broadcastCount(protocol.OpPoll)-before)
		lock := pending.mustAcquireAfterUnlock(held)
		c.assertElapsedBetween(0, 15*ms)
		c.assertTokensIncrease(held, lock)
		c.unlockAndAssertClean(lock)
	})
}

// R4: the nodes answer well within the node timeout, but after the validity.
func TestCallGivesUpIfNodesAreTooSlowForItsLease(t *testing.T) {
	forEachCase(t, embeddedNodes(3), blockingCalls, func(c *client, acquire acquireFunc) {
		for _, n := range c.embedded.Nodes() {
			n.Delay(30 * ms)
		}
		other := c.newDirectClient()
		c.assertErrorIs(other.acquireErr(tryLock, redlock.Lease(50*ms)), redlock.ErrNoQuorum)
		err := errOf(acquire(other, c.ctxWithTimeout(10*sec), redlock.Lease(50*ms)))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "too late", "valid for only 47.5ms", "increase its Lease")
		c.healAndAssertClean()
	})
}

// With 40 ms each part comes in time, but not both. With 60 ms the second part alone is too slow.
func TestJoinedMultiLockGivesUpIfNodesAreTooSlowForItsLease(t *testing.T) {
	forEachValue(t, modelNodes(3), []time.Duration{40 * ms, 60 * ms}, func(c *client, roundTrip time.Duration) {
		other := c.newClient()
		c.setLinks(latency(10*ms, 10*ms))
		other.setLinks(latency(roundTrip/2, roundTrip/2))
		set := multilock.Join(multilock.On(c.Locker, "x"), multilock.On(other.Locker, "y"))
		err := errOf(set.Lock(c.ctxWithTimeout(time.Minute), redlock.Lease(50*ms)))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "too late", "increase its Lease")
		c.healAndAssertClean()
	})
}

// Rounds that time out also outlast the validity, but must not make the call give up as slow nodes do.
func TestCallForAShortLeaseWaitsThroughAnOutage(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.setLinks(dropRequests, node1, node2)
		pending := c.startAcquire(blockingLock, redlock.Lease(100*ms))
		c.sleepUntil(20 * sec)
		pending.requireWaiting()
		c.setLinks(healthy)
		c.unlockAndAssertClean(pending.waitForLock())
	})
}

func TestExtensionGivesUpIfNodesAreTooSlowForIt(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustTryLockAndSleep()
		c.setLinks(latency(30*ms, 30*ms))
		err := lock.ExtendFor(c.ctxWithTimeout(time.Minute), 50*ms)
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "validity expired before a quorum")
		c.unlockAndAssertClean(lock)
	})
}

// A short lock must not cause a stalled connection to be replaced. The release of the other lock would be retried on
// the new connection and find nothing to confirm (R6).
func TestShortLockDoesNotResetAStalledConnection(t *testing.T) {
	forEachCase(t, embeddedNodes(1), map[string]redlock.LockOption{
		"Lease": redlock.Lease(100 * ms),
		"TTL":   redlock.TTL(500 * ms),
	}, func(c *client, brief redlock.LockOption) {
		other := c.newDirectClient()
		lock := other.mustTryLockAndSleep()
		c.mustLock(other.TryLock(background, "brief", brief))
		c.embedded.Node(0).Pause()
		time.AfterFunc(sec, c.embedded.Node(0).Resume)
		c.unlockAndAssertClean(lock)
	})
}
