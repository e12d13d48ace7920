package redlock_test

// This file tests that only Unlock frees a lock, even while its Locker closes.

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// unlockWait is how long Close waits for Unlock.
const unlockWait = 2 * sec

// lockKind says how to acquire one kind of lock on "x", and how another client competes for it.
type lockKind struct {
	acquire    acquireFunc
	compete    acquireFunc
	nameOnNode string
}

var kindsHeldDuringClose = map[string]lockKind{
	"exclusive":  {tryLock, blockingLock, "x"},
	"shared":     {tryRLock, blockingLock, "x"},
	"permit":     {acquirePermit(1), acquirePermit(1), "x:{x}:permit:0"},
	"downgraded": {acquireAndDowngrade, blockingLock, "x"},
}

func acquireAndDowngrade(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
	lock := c.mustLock(tryLock(c, ctx, opts...))
	return lock, lock.Downgrade(ctx)
}

func (c *client) startClose() (wait func() error) {
	return startCall(func(context.Context) error { return c.Close() })
}

// Shutdown renews the lock for longer than its TTL. The successor gets it as soon as the holder unlocks, and not before.
func TestClosingLockerWaitsForUnlock(t *testing.T) {
	for method, workTime := range map[string]time.Duration{"Close": unlockWait - ms, "Shutdown": 3 * defaultTTL} {
		t.Run(method, func(t *testing.T) {
			forEachCase(t, embeddedNodes(3), kindsHeldDuringClose, func(f *client, kind lockKind) {
				c := f.newDirectClient()
				lock := c.mustAcquire(kind.acquire)
				successor := f.newDirectClient().startAcquire(kind.compete)
				time.Sleep(sec)
				c.resetStopwatch()
				unlocked := startCallAfter(workTime, func(ctx context.Context) error {
					c.assertEndedWith(lock, redlock.ErrClosed)
					return lock.Unlock(ctx)
				})
				closed := startCall(func(context.Context) error {
					if method == "Close" {
						return c.Close()
					}
					return c.Shutdown(c.ctxWithTimeout(time.Minute))
				})

				next := successor.waitForLock()
				c.assertElapsedBetween(workTime, workTime+50*ms)
				c.assertNoError(unlocked())
				c.assertNoError(closed())
				c.assertElapsedBetween(workTime, workTime+50*ms)
				c.assertErrorIs(lock.Err(), redlock.ErrReleased, redlock.ErrClosed)
				c.unlockAndAssertClean(next)
			})
		})
	}
}

func TestCloseLeavesALockThatIsNotUnlocked(t *testing.T) {
	for _, ttl := range []time.Duration{defaultTTL, time.Minute} {
		forEachCase(t, embeddedNodes(3), kindsHeldDuringClose, func(f *client, kind lockKind) {
			c := f.newDirectClient()
			lock := c.mustAcquire(kind.acquire, redlock.TTL(ttl))
			successor := f.newDirectClient().startAcquire(kind.compete)
			time.Sleep(sec)
			c.resetStopwatch()
			c.requireUnreleased(c.Close(), kind.nameOnNode)
			c.assertElapsed(unlockWait)

			c.assertErrorIs(lock.Unlock(background), redlock.ErrClosed)
			c.assertErrorIs(lock.Err(), redlock.ErrClosed)
			c.assertErrorIs(c.lastEvent(redlock.LockDetached).Err, redlock.ErrClosed)
			c.assertEqual("releases", c.events(redlock.ReleaseEnded), "[]")
			successor.waitForLock()
			validity := lock.Until().Sub(c.stopwatchStart)
			c.assertElapsedBetween(validity, validity+sec)
		})
	}
}

// A placeholder must not replace a key that would outlive it, because the holder may still be working.
func TestCloseKeepsTheMinHoldOfALockThatIsNotUnlocked(t *testing.T) {
	for minHold, freeAt := range map[time.Duration]time.Duration{sec: defaultTTL, 5 * sec: defaultTTL, time.Minute: time.Minute} {
		embeddedNodes(3).subtest(t, minHold.String(), func(f *client) {
			c := f.newDirectClient()
			c.mustTryLockAndSleep(redlock.MinHold(minHold))
			c.assertNoError(c.Close())
			c.assertNoError(c.lastEvent(redlock.LockDetached).Err)
			f.newDirectClient().mustAcquire(blockingLock)
			c.assertElapsedBetween(freeAt-100*ms, freeAt+100*ms)
		})
	}
	forEachCase(t, embeddedNodes(3), map[string]redlock.LockOption{
		"of a short lease": redlock.Lease(sec), "of a long lease": redlock.Lease(15 * sec), "with MaxHold": redlock.MaxHold(sec),
	}, func(f *client, limit redlock.LockOption) {
		c := f.newDirectClient()
		c.mustTryLockAndSleep(limit, redlock.MinHold(time.Hour))
		c.assertNoError(c.Shutdown(c.ctxWithTimeout(30 * sec)))
		c.assertTrue((c.keyExpiry(node0)-time.Hour).Abs() < sec, "the key expires at %v", c.keyExpiry(node0))
	})
	embeddedNodes(3).subtest(t, "far shorter than the lease", func(f *client) {
		c := f.newDirectClient()
		c.mustTryLockAndSleep(hourLease, redlock.MinHold(time.Minute))
		c.requireUnreleased(c.Close(), "x")
	})
	embeddedNodes(3).subtest(t, "of a long lock", func(f *client) {
		c := f.newDirectClient()
		lock := c.mustTryLockAndSleep(hourLease, redlock.MinHold(2*time.Hour))
		c.assertNoError(c.Close())
		c.assertEqual("nodes with the value", len(c.nodesWithValue(lock.Value())), 3)
		c.assertTrue((c.keyExpiry(node0)-2*time.Hour).Abs() < sec, "the key expires at %v", c.keyExpiry(node0))
	})
	embeddedNodes(3).subtest(t, "of a long lock that cannot be extended", func(f *client) {
		c := f.newDirectClient()
		lock := c.mustTryLockAndSleep(hourLease, redlock.MinHold(2*time.Hour))
		c.applyToServers((*redlocktest.Node).Cut, node0, node1)
		c.requireUnreleased(c.Close(), "x")
		c.assertEqual("nodes with the value", len(c.nodesWithValue(lock.Value())), 3)
	})
	embeddedNodes(3).subtest(t, "with a renewal during the wait", func(c *client) {
		c.mustTryLockAndSleep(redlock.MinHold(3 * sec))
		time.Sleep(2 * sec)
		c.assertNoError(c.Close())
	})
	embeddedNodes(3).subtest(t, "given up by the interrupted holder of a long lock", func(f *client) {
		c := f.newDirectClient()
		lock := c.mustTryLockAndSleep(redlock.TTL(30*sec), redlock.MinHold(time.Hour))
		runAfter(sec, func() { lock.SetMinHold(0) })
		c.requireUnreleased(c.Close(), "x")
		c.assertTrue(c.keyExpiry(node0) <= 30*sec, "the key expires at %v", c.keyExpiry(node0))
	})
	embeddedNodes(3).subtest(t, "over before Close", func(c *client) {
		c.mustTryLockAndSleep(redlock.MinHold(sec))
		time.Sleep(sec)
		c.requireUnreleased(c.Close(), "x")
	})
}

// An interrupted holder can extend its lock, give up its MinHold and release by value, but must not begin anything else.
func TestCallsWhileCloseWaits(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustTryLockAndSleep(redlock.MinHold(time.Hour))
		closed := c.startClose()
		time.Sleep(sec)
		previousUntil := lock.Until()
		c.assertErrorIs(lock.Extend(background), redlock.ErrClosed)
		c.assertTrue(lock.Until().After(previousUntil), "the lock was not extended")
		c.assertErrorIs(errOf(c.Extend(background, "x", lock.Value(), sec)), redlock.ErrClosed)
		c.assertErrorIs(lock.Downgrade(background), redlock.ErrClosed)
		c.assertErrorIs(errOf(lock.Detach()), redlock.ErrClosed)
		lock.SetMinHold(0)
		c.assertNoError(c.Release(background, "x", lock.Value()))
		c.assertNoError(closed())
		c.assertNoOwnKeys()
	})
}

// The error of a handle matches the cause of its context, which is that of whichever came first: Close or Unlock.
func TestNestedHandlesUnlockedBeforeAndDuringClose(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustTryLockAndSleep()
		early := c.mustLock(c.Lock(outer.Context(), "x", redlock.Reentrant()))
		late := c.mustLock(c.Lock(outer.Context(), "x", redlock.Reentrant()))
		c.assertNoError(early.Unlock(background))
		closed := c.startClose()
		time.Sleep(sec)
		c.assertNoError(late.Unlock(background))

		c.assertTrue(early.Err() == redlock.ErrReleased, "a handle that was unlocked before Close must report only that")
		c.assertErrorIs(late.Err(), redlock.ErrReleased, redlock.ErrClosed)
		c.assertNoError(outer.Unlock(background))
		c.assertNoError(closed())
	})
}

// The holder of a lost lock may rely on its Until too. Close names the lock unless a majority has refused it.
func TestCloseKeepsTheKeysOfALostLock(t *testing.T) {
	loseLock := func(c *client) *redlock.Lock {
		lock := c.mustTryLockAndSleep()
		c.deleteKey("x", node0, node1)
		c.assertErrorIs(lock.Extend(background), redlock.ErrLost)
		return lock
	}
	modelNodes(3).subtest(t, "until Unlock", func(c *client) {
		lock := loseLock(c)
		unlocked := startCallAfter(sec, lock.Unlock)
		c.assertNoError(c.Close())
		c.assertErrorIs(unlocked(), redlock.ErrLost)
		c.assertNoOwnKeys()
	})
	modelNodes(3).subtest(t, "until they expire", func(c *client) {
		lock := loseLock(c)
		c.assertNoError(c.Close())
		c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		c.assertEqual("releases", c.requestCount(protocol.OpRelease), 0)
	})
	modelNodes(3).subtest(t, "of a multi-lock", func(c *client) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background, redlock.Lease(defaultTTL))
		c.assertNoError(err)
		time.Sleep(sec)
		c.deleteKey("x")
		c.assertErrorIs(set.Locks()[0].Extend(background), redlock.ErrLost)
		c.requireUnreleased(c.Close(), "y")
	})
}

// Resume has replaced the keys of the first Lock, so nothing is left to unlock.
func TestCloseDoesNotWaitForALockThatWasResumed(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		first := c.mustTryLockAndSleep(redlock.Lease(defaultTTL))
		c.unlockAndAssertClean(c.mustLock(c.Resume(background, "x", first.Value())))
		c.resetStopwatch()
		c.assertNoError(c.Close())
		c.assertElapsed(0)
	})
}

func TestMultiLockWhileCloseWaits(t *testing.T) {
	closeUnderSet := func(c *client) (set *multilock.Lock, closed func() error) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.assertNoError(err)
		closed = c.startClose()
		time.Sleep(sec)
		c.assertErrorIs(set.Err(), redlock.ErrClosed)
		return set, closed
	}
	modelNodes(3).subtest(t, "extended and unlocked", func(c *client) {
		set, closed := closeUnderSet(c)
		c.assertErrorIs(set.Extend(background), redlock.ErrClosed)
		c.assertNoError(set.Unlock(background))
		c.assertErrorIs(set.Err(), redlock.ErrReleased, redlock.ErrClosed)
		c.assertNoError(closed())
	})
	modelNodes(3).subtest(t, "lost", func(c *client) {
		set, closed := closeUnderSet(c)
		c.deleteKey("y")
		c.assertErrorIs(set.Extend(background), redlock.ErrLost)
		c.assertErrorContains(set.Reason(), `"y"`)
		c.assertErrorIs(set.Unlock(background), redlock.ErrLost)
		c.assertNoError(closed())
	})
	modelNodes(3).subtest(t, "unlocked too late", func(c *client) {
		set, closed := closeUnderSet(c)
		c.requireUnreleased(closed(), "x", "y")
		for range 2 {
			c.assertErrorIs(set.Unlock(background), redlock.ErrClosed)
		}
	})
}

// No other client is running, so the closing Locker itself must let each restarted node vote again.
func TestLockSurvivesARollingRestartDuringShutdown(t *testing.T) {
	embeddedNodes(3).run(t, func(f *client) {
		c := f.newDirectClient()
		lock := c.mustTryLockAndSleep()
		closed := startCall(func(context.Context) error { return c.Shutdown(c.ctxWithTimeout(time.Hour)) })
		for _, n := range c.embedded.Nodes() {
			time.Sleep(30 * sec)
			c.assertNoError(n.RestartEmpty())
		}
		time.Sleep(30 * sec)
		c.unlock(lock)
		c.assertNoError(closed())
	})
}

func TestOnlyADeadlineProlongsTheWaitForUnlock(t *testing.T) {
	type limit struct {
		newContext func(c *client) context.Context
		wait       time.Duration
	}
	forEachCase(t, modelNodes(3), map[string]limit{
		"no deadline":        {func(*client) context.Context { return background }, unlockWait},
		"cancelled later":    {func(*client) context.Context { return ctxCanceledAfter(time.Minute) }, unlockWait},
		"cancelled already":  {func(*client) context.Context { return ctxCanceledAfter(0) }, unlockWait},
		"an early deadline":  {func(c *client) context.Context { return c.ctxWithTimeout(sec) }, unlockWait},
		"a later deadline":   {func(c *client) context.Context { return c.ctxWithTimeout(time.Minute) }, time.Minute},
		"a cancelled minute": {cancelledBeforeItsDeadline, 5 * sec},
	}, func(c *client, row limit) {
		c.mustTryLockAndSleep()
		c.requireUnreleased(c.Shutdown(row.newContext(c)), "x")
		c.assertElapsed(row.wait)
	})
	modelNodes(3).subtest(t, "each Shutdown has its own deadline", func(c *client) {
		lock := c.mustTryLockAndSleep()
		patient := startCall(func(context.Context) error { return c.Shutdown(c.ctxWithTimeout(time.Minute)) })
		c.requireUnreleased(c.Shutdown(c.ctxWithTimeout(5*sec)), "x")
		c.assertElapsed(5 * sec)
		c.sleepUntil(30 * sec)
		c.unlock(lock)
		c.assertNoError(patient())
	})
}

func cancelledBeforeItsDeadline(c *client) context.Context {
	ctx, cancel := context.WithTimeout(background, time.Minute)
	time.AfterFunc(5*sec, cancel)
	return ctx
}

// Close cancels the context of the Downgrade. The lock can be renewed only if the Downgrade completes regardless.
func TestLockIsRenewedAfterCloseInterruptsItsDowngrade(t *testing.T) {
	forEachValue(t, modelNodes(3), timeSteps(10, ms), func(c *client, at time.Duration) {
		lock := c.mustTryLockAndSleep()
		c.models[0].advanceTokenCounter(time.Hour) // The token needs a second round trip.
		closed := startCallAfter(at, func(context.Context) error { return c.Shutdown(c.ctxWithTimeout(time.Minute)) })
		if err := lock.Downgrade(lock.Context()); err != nil {
			c.assertErrorIs(err, redlock.ErrClosed)
		}
		time.Sleep(3 * defaultTTL)
		c.unlock(lock)
		c.assertNoError(closed())
	})
}
