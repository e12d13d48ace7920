package redlock_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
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

// An application may hold a lock for the rest of its life, and so never use the handle again.
func TestUnreferencedLockIsRenewed(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]func(c *client){
		"the only handle": func(c *client) { c.assertNoError(errOf(c.Lock(background, "x"))) },
		"the last of nested handles": func(c *client) {
			outer, _ := c.Lock(background, "x")
			c.assertNoError(errOf(c.Lock(outer.Context(), "x", redlock.Reentrant())))
			c.unlock(outer)
		},
	}, func(c *client, drop func(*client)) {
		drop(c)
		collectGarbage()
		time.Sleep(3 * defaultTTL)
		c.assertErrorIs(errOf(c.newClient().TryLock(background, "x")), redlock.ErrHeld)
		c.assertEqual("events", c.events(redlock.LockLost), "[]")
	})
}

// Unlocking the nested handle of a lost lock must not free the keys that the outer holder may still rely on.
func TestLostLockIsReleasedByItsLastHandle(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustTryLockAndSleep()
		inner, _ := blockingLock(c, outer.Context(), redlock.Reentrant())
		c.deleteKey("x", node0, node1)
		c.assertErrorIs(inner.Extend(background), redlock.ErrLost)
		c.assertErrorIs(inner.Unlock(background), redlock.ErrLost)
		c.assertEqual("releases", c.requestCount(protocol.OpRelease), 0)
		c.assertErrorIs(outer.Unlock(background), redlock.ErrLost)
		c.assertEqual("releases", c.requestCount(protocol.OpRelease), 3)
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
			c.assertEqual("extensions", c.requestCount(protocol.OpExtend), 0)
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
			c.assertEqual("extensions", c.requestCount(protocol.OpExtend), 0)
		})
	}
}

// Renewals that became due during a suspension are paced instead of being sent in one burst.
func TestRenewalsAfterSuspension(t *testing.T) {
	modelNodes(1, withoutObserver).subtest(t, "at most four full bundles for each round trip", func(c *client) {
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
		c.assertEqual("renewals at a time", slices.Sorted(maps.Values(bursts)), "[176 1024]")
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
