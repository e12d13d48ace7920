package redlock_test

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// The Context has the values of the ctx of Lock, but not its deadline. Contexts that derive from it end exactly at
// Until.
func TestContext(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustLock(blockingLock(c, context.WithValue(c.ctxWithTimeout(sec), contextKey{}, "v"),
			redlock.Lease(defaultTTL)))
		c.assertEqual("value", lock.Context().Value(contextKey{}), "v")
		_, has := lock.Context().Deadline()
		c.assertTrue(!has, "it has a deadline")
		derived, cancel := context.WithTimeout(context.WithValue(lock.Context(), contextKey{}, 1), time.Hour)
		defer cancel()
		c.sleepUntil(defaultValidity - 1)
		c.assertNoError(errors.Join(lock.Err(), lock.Context().Err(), derived.Err()))
		<-derived.Done()
		c.assertElapsed(defaultValidity)
		c.assertErrorIs(context.Cause(derived), redlock.ErrLost)
		c.assertValidUntil(lock, defaultValidity)
	})
}

// lossChecks lists the calls that must each detect an expired lock, even as the first call after the expiry.
var lossChecks = map[string]func(c *client, lock *redlock.Lock){
	"Err":     func(c *client, lock *redlock.Lock) { c.assertErrorIs(lock.Err(), redlock.ErrLost) },
	"Context": func(c *client, lock *redlock.Lock) { c.assertErrorIs(lock.Context().Err(), context.Canceled) },
	"Cause":   func(c *client, lock *redlock.Lock) { c.assertErrorIs(context.Cause(lock.Context()), redlock.ErrLost) },
	"Until": func(c *client, lock *redlock.Lock) {
		c.assertTrue(time.Until(lock.Until()) <= 0, "Until is still to come")
	},
	"Extend": func(c *client, lock *redlock.Lock) { c.assertErrorIs(lock.Extend(background), redlock.ErrLost) },
	"Unlock": func(c *client, lock *redlock.Lock) { c.assertErrorIs(lock.Unlock(background), redlock.ErrLost) },
}

// At Until, every method reports the lock as lost, even if the expiry timer has not fired yet.
func TestExpiryIsDetectedWithoutTheTimer(t *testing.T) {
	forEachCase(t, modelNodes(3), lossChecks, func(c *client, check func(*client, *redlock.Lock)) {
		lock := c.mustAcquire(tryLock, redlock.Lease(defaultTTL))
		redlock.StopTimer(lock)
		c.sleepUntil(defaultValidity)
		check(c, lock)
		c.assertEndedWith(lock, redlock.ErrLost)
		c.healAndAssertClean()
	})
}

// Once Err reports a loss, the lock's context is cancelled too, whether the timer or another caller detected the
// expiry.
func TestErrAndContextAgree(t *testing.T) {
	modelNodes(1, withoutObserver).run(t, func(c *client) {
		for range 300 {
			lock := c.mustAcquire(tryLock, redlock.Lease(defaultTTL))
			var asked sync.WaitGroup
			for range 8 {
				asked.Go(func() {
					time.Sleep(time.Until(lock.Until())) // Wake up together with the expiry timer.
					c.assertEndedWith(lock, redlock.ErrLost)
				})
			}
			asked.Wait()
			time.Sleep(sec) // Its key expires.
		}
	})
}

// A nil or zero Lock, as a mock returns it, reports that there is no lock, and does not panic.
func TestNilLock(t *testing.T) {
	f := &fleet{T: t}
	for _, lock := range []*redlock.Lock{nil, {}} {
		lock.SetMinHold(sec)
		f.assertTrue(lock.Name() == "" && lock.Value() == "" && lock.Token() == 0 && lock.Until().IsZero(),
			"it has a name, a value, a token or a time")
		for _, err := range []error{
			lock.Err(), lock.Reason(), context.Cause(lock.Context()), lock.Unlock(background), lock.Extend(background),
			lock.ExtendFor(background, sec),
			lock.Downgrade(background), errOf(lock.Detach()), errOf(lock.Released(background)),
		} {
			f.assertErrorIs(err, redlock.ErrNotHeld)
		}
	}
}

// A handle that is dropped without Unlock is not renewed any more. The lock lasts until its Until, since
// the application may have read that.
func TestDroppedHandle(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]func(c *client){
		"the only one": func(c *client) { c.assertNoError(c.acquireErr(blockingLock)) },
		"the last of nested ones": func(c *client) {
			outer, _ := blockingLock(c, background)
			c.assertNoError(errOf(blockingLock(c, outer.Context(), redlock.Reentrant())))
			c.unlock(outer)
		},
	}, func(c *client, drop func(*client)) {
		drop(c)
		collectGarbage()
		c.sleepUntil(defaultValidity - 1)
		c.assertEqual("extensions and releases", c.requestCount(node.Extend)+c.requestCount(node.Release), 0)
		c.healAndAssertClean()
		events := c.events(redlock.LockForgotten, redlock.LockLost)
		if len(events) != 2 || events[0].Kind != redlock.LockForgotten || events[0].Name != "x" {
			c.Fatalf("events %v", events)
		}
		c.assertErrorContains(events[1].Err, "garbage collected")
	})
}

// LockForgotten is not emitted while the lock's context or a nested handle is reachable, or after Unlock.
func TestReachableLockIsNotForgotten(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]func(c *client, lock *redlock.Lock) (kept any){
		"its Context":     func(_ *client, lock *redlock.Lock) any { return lock.Context() },
		"Done":            func(_ *client, lock *redlock.Lock) any { return lock.Context().Done() },
		"a nested handle": func(c *client, lock *redlock.Lock) any { return c.mustReenter(lock) },
		"unlocked":        func(_ *client, lock *redlock.Lock) any { return lock.Unlock(background) },
		"a derived context": func(c *client, lock *redlock.Lock) any {
			ctx, cancel := context.WithCancel(lock.Context())
			c.Cleanup(cancel)
			return ctx
		},
	}, func(c *client, keep func(*client, *redlock.Lock) any) {
		lock, err := blockingLock(c, background)
		c.assertNoError(err)
		kept := keep(c, lock)
		collectGarbage()
		time.Sleep(2 * defaultTTL)
		c.assertEqual("events", c.events(redlock.LockForgotten, redlock.LockLost), "[]")
		runtime.KeepAlive(kept)
	})
}

// A nested handle that is dropped counts as unlocked, and only once.
func TestDroppedNestedHandle(t *testing.T) {
	modelNodes(3).subtest(t, "of a held lock", func(c *client) {
		outer := c.mustTryLockAndSleep()
		c.assertNoError(errOf(blockingLock(c, outer.Context(), redlock.Reentrant())))
		var freed atomic.Bool
		c.assertNoError(c.Do(outer.Context(), "x", func(_ context.Context, lock *redlock.Lock) error {
			runtime.AddCleanup(opaque.Value(lock), freed.Store, true)
			return nil
		}, redlock.Reentrant()))
		collectGarbage()
		c.assertTrue(freed.Load(), "a nested handle is kept until the outer one ends")
		c.unlockAndAssertClean(outer)
		c.assertEqual("events", c.events(redlock.LockForgotten, redlock.LockLost), "[]")
	})
	modelNodes(3).subtest(t, "of a lost lock, after its Unlock", func(c *client) {
		outer := c.mustTryLockAndSleep()
		inner, _ := blockingLock(c, outer.Context(), redlock.Reentrant())
		c.deleteKey("x", node0, node1)
		c.assertErrorIs(inner.Extend(background), redlock.ErrLost)
		c.assertErrorIs(inner.Unlock(background), redlock.ErrLost)
		collectGarbage()
		c.assertEqual("releases", c.requestCount(node.Release), 0)
		c.assertErrorIs(outer.Unlock(background), redlock.ErrLost)
		c.assertEqual("releases", c.requestCount(node.Release), 3)
	})
}

// The machine is suspended for longer than the TTL. Go's clock has stood still, but another client may have held the
// lock. The first call afterwards must report the loss, and no renewal may be sent.
func TestLockIsLostAfterLongSuspension(t *testing.T) {
	for _, opt := range []redlock.LockOption{nil, redlock.Lease(defaultTTL)} {
		forEachCase(t, modelNodes(3), lossChecks, func(c *client, check func(*client, *redlock.Lock)) {
			lock := c.mustAcquire(tryLock, opt)
			time.Sleep(sec)
			c.suspendHost(defaultTTL)
			check(c, lock)
			c.assertEndedWith(lock, redlock.ErrLost)
			if opt != nil {
				c.sleepUntil(defaultTTL) // A lease leaves its keys, and these nodes have not counted the suspension.
			}
			c.healAndAssertClean()
			c.assertEqual("extensions", c.requestCount(node.Extend), 0)
		})
		forEachCase(t, modelNodes(3), map[string]func(c *client, ctx context.Context){
			"the ctx of Do": func(c *client, ctx context.Context) { c.assertErrorIs(ctx.Err(), context.Canceled) },
			"Done is closed within a heartbeat": func(c *client, ctx context.Context) {
				<-ctx.Done()
				c.assertElapsedBetween(0, heartbeatInterval)
			},
		}, func(c *client, check func(*client, context.Context)) {
			c.assertErrorIs(c.Do(background, "x", func(ctx context.Context, _ *redlock.Lock) error {
				time.Sleep(sec)
				c.suspendHost(time.Hour)
				c.resetStopwatch()
				check(c, ctx)
				return nil
			}, opt), redlock.ErrLost)
			c.assertEqual("extensions", c.requestCount(node.Extend), 0)
		})
	}
}

// Renewals that became due during a suspension are paced instead of being sent in one burst.
func TestRenewalsAfterSuspension(t *testing.T) {
	modelNodes(1, withoutObserver).subtest(t, "one bundle for each round trip", func(c *client) {
		other := c.newClient().mustAcquire(tryLock, redlock.Lease(4*sec))
		c.setLinks(latency(0, 0))
		c.mustLockMany(1200)
		c.setLinks(latency(ms, ms))
		c.suspendHost(4 * sec)
		time.Sleep(heartbeatInterval + 20*ms)
		bursts := make(map[int64]int)
		for _, at := range c.renewalTimes() {
			bursts[at.Milliseconds()]++
		}
		c.assertEqual("renewals at a time", slices.Sorted(maps.Values(bursts)), "[176 256 256 256 256]")
		c.assertNoError(other.Err()) // That client has a clock of its own.
	})
	modelNodes(1, withoutObserver).subtest(t, "a short lock is not put behind long ones that can wait", func(c *client) {
		c.setLinks(latency(0, 0))
		c.mustLockMany(5000)
		time.Sleep(3200 * ms)
		lock := c.mustAcquire(tryLock, redlock.TTL(600*ms))
		c.suspendHost(150 * ms)
		time.Sleep(2 * sec)
		c.assertNoError(lock.Reason())
	})
	modelNodes(1, withoutObserver).subtest(t, "a suspension from before the locks delays none", func(c *client) {
		c.setLinks(latency(0, 0))
		c.suspendHost(sec)
		time.Sleep(time.Hour)
		c.mustLockMany(5000, redlock.TTL(600*ms))
		time.Sleep(700 * ms)
		c.assertTrue(!slices.ContainsFunc(c.acquired, func(lock *redlock.Lock) bool {
			return lock.Err() != nil
		}), "locks were lost")
	})
}
