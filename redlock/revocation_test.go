package redlock_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// These tests delete a lock after the nodes have granted it, but before the client has acted on the grant.

// grantDelay is how long the client takes to see a grant. It leaves time for a ForceUnlock and another acquisition.
const grantDelay = 150 * ms

// delayRepliesTo delays the replies to one kind of request, so that messages overtake them.
func delayRepliesTo(op protocol.Op) linkFault {
	return func(state *linkState) {
		state.delayFor = func(req protocol.Request) (requestDelay, replyDelay time.Duration) {
			if req.Op == op {
				return 0, grantDelay
			}
			return 0, 0
		}
	}
}

// holdOtherLock keeps a Locker with WithRevocation subscribed until the returned lock is released.
func (c *client) holdOtherLock() *redlock.Lock {
	defer time.Sleep(100 * ms)
	return c.mustLock(c.TryLock(background, "other"))
}

// steal waits for a grant that is under way, deletes it, and acquires the lock.
func (c *client) steal(name string, acquire acquireFunc) *redlock.Lock {
	c.Helper()
	time.Sleep(30 * ms)
	c.assertNoError(c.ForceUnlock(background, name))
	return c.mustAcquire(acquire)
}

func onlyPermitOfX() string {
	family, _ := keyspace.Space{}.SemaphoreFamily("x")
	return keyspace.Slot(family, 0)
}

func TestForceUnlockOvertakesTheRepliesToARound(t *testing.T) {
	type row struct {
		name           string
		acquire, thief acquireFunc
		want           error // This is nil if the call must keep waiting.
	}
	forEachCase(t, embeddedNodes(3, redlock.WithRevocation()), map[string]row{
		"Lock":       {"x", blockingLock, tryLock, nil},
		"RLock":      {"x", blockingRLock, tryLock, nil},
		"Acquire":    {onlyPermitOfX(), acquirePermit(1), tryAcquirePermit(1), nil},
		"TryLock":    {"x", tryLock, tryLock, redlock.ErrHeld},
		"TryRLock":   {"x", tryRLock, tryLock, redlock.ErrHeld},
		"TryAcquire": {onlyPermitOfX(), tryAcquirePermit(1), tryAcquirePermit(1), redlock.ErrHeld},
	}, func(c *client, row row) {
		other := c.holdOtherLock()
		c.setLinks(delayRepliesTo(protocol.OpAcquire))
		pending := c.startAcquire(row.acquire)
		stolen := c.newClient().steal(row.name, row.thief)
		time.Sleep(sec)
		if row.want == nil {
			c.unlockAndAssertClean(other, pending.mustAcquireAfterUnlock(stolen))
			return
		}
		c.assertErrorIs(pending.waitForResult(), row.want)
		c.unlockAndAssertClean(other, stolen)
	})
}

func TestTryLockAcquiresALockThatAForceUnlockHasLeftFree(t *testing.T) {
	embeddedNodes(3, redlock.WithRevocation()).run(t, func(c *client) {
		other := c.holdOtherLock()
		c.setLinks(delayRepliesTo(protocol.OpAcquire))
		pending := c.startAcquire(tryLock)
		time.Sleep(30 * ms)
		c.assertNoError(c.newClient().ForceUnlock(background, "x"))
		lock := pending.waitForLock()
		c.assertEqual("nodes", len(c.nodesWithValue(lock.Value())), 3)
		c.unlockAndAssertClean(other, lock)
	})
}

func TestForceUnlockOvertakesTheRepliesToAMultiLock(t *testing.T) {
	embeddedNodes(3, redlock.WithRevocation()).run(t, func(c *client) {
		other := c.holdOtherLock()
		c.setLinks(delayRepliesTo(protocol.OpAcquireAll))
		tried := startCall(func(ctx context.Context) error { return errOf(multilock.New(c.Locker, "a", "x").TryLock(ctx)) })
		stolen := c.newClient().steal("x", tryLock)
		c.assertErrorIs(tried(), redlock.ErrHeld)
		c.unlockAndAssertClean(other, stolen)
	})
}

func TestForceUnlockOvertakesTheRepliesToAResume(t *testing.T) {
	embeddedNodes(3, redlock.WithRevocation()).run(t, func(c *client) {
		other := c.holdOtherLock()
		value := c.mustDetach(c.mustTryLockAndSleep())
		c.setLinks(delayRepliesTo(protocol.OpResume))
		pending := c.startAcquire(resumeValue(value))
		stolen := c.newClient().steal("x", tryLock)
		c.assertErrorIs(pending.waitForResult(), redlock.ErrLost)
		c.assertErrorContains(pending.err, "forcibly released")
		c.unlockAndAssertClean(other, stolen)
	})
}

func TestForceUnlockJustAfterAHandoff(t *testing.T) {
	keepsWaiting := func(c *client, other *redlock.Lock, pending *waiter) {
		stolen := c.newClient().steal("x", tryLock)
		time.Sleep(sec)
		c.unlockAndAssertClean(other, pending.mustAcquireAfterUnlock(stolen))
	}
	embeddedNodes(3, redlock.WithRevocation()).subtest(t, "before the call has woken", func(holder *client) {
		other := holder.holdOtherLock()
		held := holder.mustAcquire(blockingLock)
		// A call behind another of its Locker emits WaitStarted when it is already queued, so the observer delays its
		// reaction to the handoff. The earlier call gives up before the handoff.
		var waits atomic.Int64
		c := holder.newClient(redlock.WithRevocation(), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.WaitStarted && waits.Add(1) == 2 {
				time.Sleep(100*ms + grantDelay)
			}
		}))
		earlier := c.enqueueWaiter(blockingLock)
		time.AfterFunc(50*ms, earlier.cancel)
		pending := c.enqueueWaiter(fairLock)
		c.unlock(held)
		c.assertEqual("handoffs", holder.broadcastCount(protocol.OpHandoff), 1)
		keepsWaiting(c, other, pending)
	})
	embeddedNodes(3, redlock.WithRevocation()).subtest(t, "while the call replaces the value", func(c *client) {
		// This holder's handoff has no token, so the waiter cannot keep the key as it is.
		holder := c.newDirectClient(redlock.WithRevocation(), redlock.WithoutFencing())
		other := holder.holdOtherLock()
		held := holder.mustAcquire(blockingLock)
		c.setLinks(delayRepliesTo(protocol.OpResume))
		pending := c.enqueueWaiter(blockingLock)
		c.unlock(held)
		keepsWaiting(c, other, pending)
		c.assertTrue(c.broadcastCount(protocol.OpResume) > 0, "the waiter has not replaced the value")
	})
}

// The subscriptions miss a ForceUnlock, and recover while the replies to an older request are in transit. A lease is
// never renewed, so only an extra check can detect the loss.
func TestSubscriptionsRecoverDuringARound(t *testing.T) {
	type row struct {
		op protocol.Op
		// change is the call whose replies are delayed. If it is nil, those of the acquisition are.
		change func(*redlock.Lock, context.Context) error
	}
	forEachCase(t, embeddedNodes(3, redlock.WithRevocation()), map[string]row{
		"Lock":      {protocol.OpAcquire, nil},
		"Downgrade": {protocol.OpResume, (*redlock.Lock).Downgrade},
	}, func(c *client, row row) {
		other := c.holdOtherLock()
		c.setLinks(dropMessages)
		c.setLinks(delayRepliesTo(row.op))
		pending := c.startAcquire(blockingLock, redlock.Lease(defaultTTL))
		if row.change != nil {
			lock := pending.waitForLock()
			time.Sleep(sec)
			startCall(func(ctx context.Context) error { return row.change(lock, ctx) })
		}
		stolen := c.newClient().steal("x", tryLock)
		for _, isUp := range []bool{false, true} {
			for _, l := range c.links {
				l.reportSubscribed(isUp)
			}
		}
		lock := pending.waitForLock()
		time.Sleep(sec)
		c.assertEndedWith(lock, redlock.ErrLost)
		c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		c.unlockAndAssertClean(other, stolen)
	})
}

// Node 2 never had the lease, and the message of node 0 is lost. The message of node 1 alone does not prove the loss.
func TestForceUnlockThatOnlyOneNodeAnnouncesIsNoticed(t *testing.T) {
	embeddedNodes(3, redlock.WithRevocation()).run(t, func(c *client) {
		other := c.holdOtherLock()
		defer c.unlock(other)
		c.setLinks(refuseConnections, 2)
		lease := c.mustAcquire(blockingLock, redlock.Lease(defaultTTL))
		c.setLinks(healthy, 2)
		time.Sleep(sec)
		c.setLinks(dropMessages, 0)
		c.newClient().steal("x", tryLock)
		time.Sleep(100 * ms)
		c.assertErrorIs(lease.Err(), redlock.ErrLost)
	})
}
