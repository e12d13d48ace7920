package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// extendFromNewClient extends "x" by the lock's value from a new client, and returns that client.
func (c *client) extendFromNewClient(lock *redlock.Lock, d time.Duration) *client {
	c.Helper()
	other := c.newDirectClient()
	c.assertNoError(errOf(other.Extend(background, "x", lock.Value(), d)))
	return other
}

// holdFunc acquires "x" for a test in which another client then waits for it.
type holdFunc func(*client, ...redlock.LockOption) *redlock.Lock

// mustHoldAfterWaiting acquires "x" through the wait queue, so that Unlock hands it off to the next waiter. A lock
// from mustTryLockAndSleep is only released, and the waiter then acquires it from the nodes.
func (c *client) mustHoldAfterWaiting(opts ...redlock.LockOption) *redlock.Lock {
	c.Helper()
	previous := c.newDirectClient().mustAcquire(blockingLock)
	return c.enqueueWaiter(blockingLock, opts...).mustAcquireAfterUnlock(previous)
}

// holdersByUnlockKind maps the way in which a waiter gets the lock to the way in which its holder must acquire it.
var holdersByUnlockKind = map[string]holdFunc{
	"handoff":       (*client).mustHoldAfterWaiting,
	"plain release": (*client).mustTryLockAndSleep,
}

func TestLockThatExpiresLeavesTheExtensionOfAnotherLocker(t *testing.T) {
	variants := map[string]acquireFunc{
		"Lease":   tryLock.with(redlock.Lease(sec)),
		"reader":  tryRLock.with(redlock.Lease(sec)),
		"MaxHold": tryLock.with(redlock.TTL(sec), redlock.MaxHold(500*ms)),
	}
	forEachCase(t, embeddedNodes(3), variants, func(c *client, acquire acquireFunc) {
		lock := c.mustAcquire(acquire)
		c.resetStopwatch()
		other := c.extendFromNewClient(lock, time.Minute)
		c.sleepUntil(3 * sec)
		c.assertEndedWith(lock, redlock.ErrLost)
		c.assertLockerIdle()
		c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
		c.assertNoError(errOf(c.Extend(background, "x", lock.Value(), defaultTTL)))
		c.assertNoError(c.Close())
		c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
		c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		c.assertNoError(other.Release(background, "x", lock.Value()))
		c.healAndAssertClean()
	})
}

func TestLeaseThatWasHandedOffLeavesTheExtensionOfAnotherLocker(t *testing.T) {
	forEachCase(t, embeddedNodes(3), holdersByUnlockKind, func(c *client, mustHold holdFunc) {
		first := mustHold(c.newDirectClient(), redlock.Lease(2*sec))
		lock := c.enqueueWaiter(blockingLock, redlock.Lease(2*sec)).mustAcquireAfterUnlock(first)
		c.resetStopwatch()
		other := c.extendFromNewClient(lock, time.Minute)
		c.sleepUntil(30 * sec)
		c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
		c.assertNoError(c.Release(background, "x", lock.Value()))
		c.healAndAssertClean()
	})
}

func TestUnlockAfterTheLeaseReleasesWhatAnotherLockerHasExtended(t *testing.T) {
	forEachValue(t, embeddedNodes(3), []bool{false, true}, func(c *client, revocation bool) {
		if revocation {
			c = c.newDirectClient(redlock.WithRevocation())
		}
		lock := c.mustTryLockAndSleep(redlock.Lease(sec))
		c.extendFromNewClient(lock, time.Minute)
		c.sleepUntil(2 * sec)
		c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		c.assertNoError(errOf(c.mustAcquire(tryLock).Detach()))
	})
}

// After a suspension, a lease has expired locally but its timer has not fired. Another Locker has extended the keys, so
// Extend and Release must go to the nodes, and Close must leave the keys alone.
func TestCallsByValueAskTheNodesAboutALeaseThatIsJustOver(t *testing.T) {
	overdue := func(c *client) *redlock.Lock {
		lock := c.mustTryLockAndSleep(redlock.Lease(5 * sec))
		c.assertNoError(errOf(c.newClient().Extend(background, "x", lock.Value(), defaultTTL)))
		c.suspendHost(6 * sec)
		return lock
	}
	modelNodes(3).subtest(t, "Extend", func(c *client) {
		lock := overdue(c)
		c.assertNoError(errOf(c.Extend(background, "x", lock.Value(), defaultTTL)))
		c.assertNoError(c.Release(background, "x", lock.Value()))
	})
	modelNodes(3).subtest(t, "Release", func(c *client) {
		c.assertNoError(c.Release(background, "x", overdue(c).Value()))
		c.healAndAssertClean()
	})
	modelNodes(3).subtest(t, "Close", func(c *client) {
		lock := overdue(c)
		c.assertNoError(c.Close())
		c.assertNoError(c.newClient().Release(background, "x", lock.Value()))
	})
}

func TestExtensionThatFailsOnOneLockerIsRepeatedOnAnother(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c = c.newDirectClient()
		lock := c.mustTryLockAndSleep(redlock.Lease(2 * sec))
		c.setServerLatency(50 * ms)
		c.assertErrorIs(errOf(c.Extend(c.ctxWithTimeout(10*ms), "x", lock.Value(), time.Hour)),
			context.DeadlineExceeded, errCustom)
		c.setServerLatency(0)
		other := c.extendFromNewClient(lock, time.Hour)
		c.sleepUntil(5 * sec)
		c.assertErrorIs(other.acquireErr(tryLock), redlock.ErrHeld)
		c.assertNoError(other.Release(background, "x", lock.Value()))
	})
}

func TestDroppedLockerLeavesTheExtensionOfAnotherLocker(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		lock, err := fixture.newLocker().Lock(background, "x", redlock.Lease(2*sec))
		c.assertNoError(err)
		value := lock.Value()
		c.assertNoError(errOf(c.newDirectClient().Extend(background, "x", value, time.Hour)))
		c.sleepUntil(5 * sec)
		fixture.assertClosedAfterGC()
		c.assertNoError(c.Release(background, "x", value))
	})
}

func TestLeaseThatExpiresLeavesNothingLocked(t *testing.T) {
	embeddedNodes(3).subtest(t, "a long one", func(c *client) {
		_ = c.newDirectClient().mustTryLockAndSleep(redlock.Lease(30 * sec)).Value()
		pending := c.newDirectClient().enqueueWaiter(blockingLock)
		next := pending.waitForLock()
		c.assertElapsedBetween(29*sec, 30*sec+100*ms)
		c.unlockAndAssertClean(next)
	})
	for unlockKind, mustHold := range holdersByUnlockKind {
		embeddedNodes(3).subtest(t, "a "+unlockKind+" from a longer lock", func(c *client) {
			first := mustHold(c.newDirectClient(), redlock.Lease(time.Hour))
			lock := c.enqueueWaiter(blockingLock, redlock.Lease(sec)).mustAcquireAfterUnlock(first)
			_ = lock.Value()
			time.Sleep(sec)
			c.healAndAssertClean()
		})
	}
	embeddedNodes(3).subtest(t, "the Resume of a longer lock", func(c *client) {
		lock := c.mustLock(c.Resume(background, "x",
			c.newDirectClient().mustAcquireAndDetach(tryLock, redlock.Lease(time.Hour)), redlock.Lease(sec)))
		_ = lock.Value()
		time.Sleep(sec)
		c.healAndAssertClean()
	})
	modelNodes(3).subtest(t, "a late grant", func(c *client) {
		c.setLinks(blockSend(200*ms), node2)
		_ = c.mustTryLockAndSleep(redlock.Lease(sec)).Value()
		c.sleepUntil(sec)
		c.unlockAndAssertClean(c.newClient().mustTryLockAndSleep())
	})
	embeddedNodes(3).subtest(t, "a long extension without replies", func(c *client) {
		lock := c.newDirectClient().mustTryLockAndSleep(redlock.Lease(sec))
		c.setServerLatency(50 * ms)
		c.assertErrorIs(lock.ExtendFor(c.ctxWithTimeout(10*ms), time.Hour), context.DeadlineExceeded, errCustom)
		c.sleepUntil(500 * ms)
		c.assertTrue(c.keyExpiry(node0) > time.Minute, "the key expires at %v", c.keyExpiry(node0))
		c.sleepUntil(sec)
		c.healAndAssertClean()
	})
	embeddedNodes(3).subtest(t, "a long extension that only a minority has", func(c *client) {
		c = c.newDirectClient()
		lock := c.mustTryLockAndSleep(redlock.Lease(sec))
		c.deleteKey("x", node1, node2)
		c.assertErrorIs(errOf(c.Extend(background, "x", lock.Value(), time.Hour)), redlock.ErrLost)
		c.sleepUntil(sec)
		c.healAndAssertClean()
	})
}

func TestMultiLockOfLeasesLeavesNamesThatWereExtendedElsewhere(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]func(c *client, set *multilock.Lock){
		"all expire together": func(*client, *multilock.Lock) {},
		"one expires first": func(c *client, set *multilock.Lock) {
			c.assertNoError(set.Locks()[1].ExtendFor(background, 2*sec))
		},
	}, func(c *client, prepare func(*client, *multilock.Lock)) {
		set, err := multilock.New(c.Locker, "x", "y").Lock(background, redlock.Lease(sec))
		c.assertNoError(err)
		prepare(c, set)
		other := c.newClient()
		for _, lock := range set.Locks() {
			c.assertNoError(errOf(other.Extend(background, lock.Name(), lock.Value(), defaultTTL)))
		}
		time.Sleep(3 * sec)
		for _, lock := range set.Locks() {
			c.assertErrorIs(errOf(other.TryLock(background, lock.Name())), redlock.ErrHeld)
		}
	})
}
