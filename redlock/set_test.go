package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Package multilock tests the behaviour of multi-locks. These tests need access to a Locker's internals or links.

// Err of a multi-lock is right immediately, even if timers are late.
func TestMultiLockIsLostWithoutTimer(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		set, err := multilock.New(c.Locker, "a", "b").Lock(background)
		c.assertNoError(err)
		redlock.StopTimer(set.Locks()[0])
		c.sleepUntil(defaultValidity - 1)
		c.assertNoError(errors.Join(set.Context().Err(), set.Err()))
		c.sleepUntil(defaultValidity)
		c.assertErrorIs(set.Context().Err(), context.Canceled)
		c.assertErrorIs(set.Err(), redlock.ErrLost)
		c.assertErrorIs(set.Unlock(background), redlock.ErrLost)
	})
}

// A multi-lock leaves no keys behind, whether it is released, lost, or abandoned during its acquisition.
func TestMultiLockLeavesNothing(t *testing.T) {
	embeddedNodes(3).subtest(t, "given up", func(c *client) {
		c.setServerLatency(10 * ms)
		for _, at := range timeSteps(60, ms) { // The round is abandoned at every stage.
			if set, err := multilock.New(c.Locker, "a", "b", "c").TryLock(c.ctxWithTimeout(at), redlock.Meta("m")); err == nil {
				c.assertEqual("locks in the Locker", c.HeldLockCount(), 3)
				c.assertNoError(set.Unlock(background))
			}
			c.healAndAssertClean()
		}
	})
	forEachCase(t, modelNodes(3), map[string]func(c *client, set *multilock.Lock){
		"partitioned": func(c *client, set *multilock.Lock) {
			c.setLinks(dropRequests)
			time.Sleep(defaultTTL)
			c.assertEndedWith(set.Locks()[0], redlock.ErrLost)
			c.assertEndedWith(set.Locks()[1], redlock.ErrLost)
		},
		"lost, and unlocked": func(c *client, set *multilock.Lock) {
			c.plantForeignLock(defaultTTL)
			<-set.Context().Done()
			time.Sleep(100 * ms)
			c.assertErrorIs(set.Unlock(background), redlock.ErrLost)
		},
		"Close ends a round": func(c *client, _ *multilock.Lock) {
			c.setLinks(dropRequests)
			c.resetStopwatch()
			runAfter(10*ms, func() { _ = c.Close() })
			c.assertErrorIs(errOf(multilock.New(c.Locker, "a", "b").Lock(background)), redlock.ErrClosed)
			c.assertElapsed(10 * ms)
		},
	}, func(c *client, end func(*client, *multilock.Lock)) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.assertNoError(err)
		c.assertErrorIs(errOf(multilock.New(c.Locker, "x", "y").TryLock(background)), redlock.ErrHeld)
		time.Sleep(sec)
		end(c, set)
		c.healAndAssertClean()
	})
}

// A permit is not a lock on its semaphore's name. Its context neither reenters nor blocks that lock, but still allows reentering an outer lock within which the permit was acquired.
func TestPermitContextDoesNotHoldTheLockOfTheSameName(t *testing.T) {
	forEachValue(t, modelNodes(3), []int{1, 2}, func(a *client, n int) {
		within := func(ctx context.Context, s *redlock.Semaphore) context.Context {
			if n == 1 {
				return a.mustLock(s.Acquire(ctx)).Context()
			}
			set, err := multilock.Permits(s, n).Lock(ctx)
			a.assertNoError(err)
			return set.Context()
		}
		b, ctx := a.newClient(), within(background, a.Semaphore("x", 3))
		for _, opt := range []redlock.LockOption{nil, redlock.Reentrant()} {
			a.unlock(a.mustLock(tryLock(a, ctx, opt)))
			held := b.mustHoldOnAllNodes()
			a.assertErrorIs(errOf(tryLock(a, ctx, opt)), redlock.ErrHeld)
			a.assertErrorIs(errOf(tryRLock(a, ctx, opt)), redlock.ErrHeld)
			b.unlock(held)
		}
		outer := b.mustAcquire(tryLock)
		inner := b.mustLock(tryLock(b, within(outer.Context(), b.Semaphore("x", 5)), redlock.Reentrant()))
		b.assertEqual("value of the inner lock", inner.Value(), outer.Value())
	})
}

// If no majority has all permits free, clients acquire them one by one and may conflict. All clients eventually succeed, and permits that are rolled back emit no release or loss event without a preceding acquisition event.
func TestPermitsOneByOne(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(5).run(t, func(f *client) {
		for i, s := range f.servers[:4] {
			s.put(fmt.Sprint("x:{x}:permit:", i/2), foreignValue, time.Hour)
		}
		var wg sync.WaitGroup
		for _, c := range []*client{f, f.newClient(), f.newClient(), f.newClient()} {
			wg.Go(func() {
				for range 10 {
					both, err := multilock.Permits(c.Semaphore("x", 2), 2).Lock(background, redlock.Wait(time.Minute))
					c.assertNoError(err)
					time.Sleep(20 * ms)
					c.assertNoError(both.Unlock(background))
				}
				time.Sleep(sec)
				held := map[uint64]bool{}
				for _, e := range c.events(redlock.AcquireEnded, redlock.ReleaseEnded, redlock.LockLost) {
					c.assertTrue(held[e.ID] || e.Kind == redlock.AcquireEnded, "an end of a lock that was not acquired: %+v", e)
					held[e.ID] = e.Kind == redlock.AcquireEnded && e.Err == nil
				}
			})
		}
		wg.Wait()
	})
}

// A multi-lock holds nothing, and keeps its Wait, while its second Locker cannot serve it.
func TestJoinKeepsItsWait(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]func(b *client) (done func() []time.Time){
		"its nodes catch up": func(b *client) func() []time.Time {
			b.models[0].wipeAndQuarantine(sec, dropCounters)
			b.models[1].wipeAndQuarantine(sec, dropCounters)
			b.setLinks(dropRequests, node2)
			time.Sleep(1100 * ms)
			return b.startCallers(0, nil)
		},
		"it has an admission backlog": func(b *client) func() []time.Time {
			b.setLinks(latency(100*ms, 100*ms))
			return b.startCallers(2000, b.lockAndUnlock(redlock.Wait(0)))
		},
	}, func(a *client, occupy func(*client) func() []time.Time) {
		b := modelNodes(3, withoutObserver).build(a.T)
		defer occupy(b)()
		a.resetStopwatch()
		a.assertErrorIs(errOf(multilock.Join(multilock.On(a.Locker, "a"), multilock.On(b.Locker, "b")).Lock(background, redlock.Wait(50*ms))), redlock.ErrNoQuorum)
		a.assertElapsed(50 * ms)
		a.healAndAssertClean()
	})
}
