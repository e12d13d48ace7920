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

// Package multilock tests what sets do. Here is what only the inside of a Locker or its links can show.

// Err of a set is right at once, even if timers are late.
func TestSetIsLostWithoutTimer(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		set, err := multilock.New(c.Locker, "a", "b").Lock(background)
		c.ok(err)
		redlock.StopTimer(set.Locks()[0])
		c.at(valid - 1)
		c.ok(errors.Join(set.Context().Err(), set.Err()))
		c.at(valid)
		c.is(set.Context().Err(), canceled)
		c.is(set.Err(), redlock.ErrLost)
		c.is(set.Unlock(background), redlock.ErrLost)
	})
}

// However a set ends, or the round for it, nothing is left of its names.
func TestSetLeavesNothing(t *testing.T) {
	scripted(3).run(t, "given up", func(c *client) {
		c.distance(10 * ms)
		for _, at := range steps(60, ms) { // the round is abandoned at every stage
			if set, err := multilock.New(c.Locker, "a", "b", "c").TryLock(c.ending(at), redlock.Meta("m")); err == nil {
				c.same("locks in the Locker", c.Held(), 3)
				c.ok(set.Unlock(background))
			}
			c.clean()
		}
	})
	rows(t, modelled(3), map[string]func(c *client, set *multilock.Lock){
		"cut off": func(c *client, set *multilock.Lock) {
			c.set(hung)
			time.Sleep(ttl)
			c.ended(set.Locks()[0], redlock.ErrLost)
			c.ended(set.Locks()[1], redlock.ErrLost)
		},
		"lost, and unlocked": func(c *client, set *multilock.Lock) {
			c.seize(ttl)
			<-set.Context().Done()
			time.Sleep(100 * ms)
			c.is(set.Unlock(background), redlock.ErrLost)
		},
		"Close ends a round": func(c *client, _ *multilock.Lock) {
			c.set(hung)
			c.start()
			later(10*ms, func() { _ = c.Close() })
			c.is(errOf(multilock.New(c.Locker, "a", "b").Lock(background)), redlock.ErrClosed)
			c.took(10 * ms)
		},
	}, func(c *client, end func(*client, *multilock.Lock)) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.ok(err)
		c.is(errOf(multilock.New(c.Locker, "x", "y").TryLock(background)), redlock.ErrHeld)
		time.Sleep(sec)
		end(c, set)
		c.clean()
	})
}

// Permits are no lock on the name of their semaphore. So a ctx that comes from them neither gives that lock
// nor stands in its way, and leads to the lock in which they were taken.
func TestPermitsAreNoLock(t *testing.T) {
	each(t, modelled(3), []int{1, 2}, func(a *client, n int) {
		within := func(ctx context.Context, s *redlock.Semaphore) context.Context {
			if n == 1 {
				return a.must(s.Acquire(ctx)).Context()
			}
			set, err := multilock.Permits(s, n).Lock(ctx)
			a.ok(err)
			return set.Context()
		}
		b, ctx := a.client(), within(background, a.Semaphore("x", 3))
		for _, opt := range []redlock.LockOption{nil, redlock.Reentrant()} {
			a.unlock(a.must(trying(a, ctx, opt)))
			held := b.hold()
			a.is(errOf(trying(a, ctx, opt)), redlock.ErrHeld)
			a.is(errOf(tryReading(a, ctx, opt)), redlock.ErrHeld)
			b.unlock(held)
		}
		outer := b.get(trying)
		inner := b.must(trying(b, within(outer.Context(), b.Semaphore("x", 5)), redlock.Reentrant()))
		b.same("value of the inner lock", inner.Value(), outer.Value())
	})
}

// Where too few nodes have all free permits, clients take them one by one, and may get in each other's way.
// All get theirs in the end. What they give back meanwhile has no end before its beginning.
func TestPermitsOneByOne(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	scripted(5).play(t, func(f *client) {
		for i, s := range f.servers[:4] {
			s.put(fmt.Sprint("x:{x}:permit:", i/2), stranger, time.Hour)
		}
		var wg sync.WaitGroup
		for _, c := range []*client{f, f.client(), f.client(), f.client()} {
			wg.Go(func() {
				for range 10 {
					both, err := multilock.Permits(c.Semaphore("x", 2), 2).Lock(background, redlock.Wait(time.Minute))
					c.ok(err)
					time.Sleep(20 * ms)
					c.ok(both.Unlock(background))
				}
				time.Sleep(sec)
				held := map[uint64]bool{}
				for _, e := range c.events(redlock.AcquireEnded, redlock.ReleaseEnded, redlock.LockLost) {
					c.that(held[e.ID] || e.Kind == redlock.AcquireEnded, "an end of a lock that was not acquired: %+v", e)
					held[e.ID] = e.Kind == redlock.AcquireEnded && e.Err == nil
				}
			})
		}
		wg.Wait()
	})
}

// A set holds nothing, and keeps its Wait, while its second Locker cannot serve it.
func TestJoinKeepsItsWait(t *testing.T) {
	rows(t, modelled(3), map[string]func(b *client) (done func() []time.Time){
		"its nodes catch up": func(b *client) func() []time.Time {
			b.masters[0].wipe(sec, true)
			b.masters[1].wipe(sec, true)
			b.set(hung, 2)
			time.Sleep(1100 * ms)
			return b.throng(0, nil)
		},
		"a crowd is at its gate": func(b *client) func() []time.Time {
			b.set(takes(100*ms, 100*ms))
			return b.throng(2000, b.briefly(redlock.Wait(0)))
		},
	}, func(a *client, occupy func(*client) func() []time.Time) {
		b := modelled(3, unobserved).build(a.T)
		defer occupy(b)()
		a.start()
		a.is(errOf(multilock.Join(multilock.On(a.Locker, "a"), multilock.On(b.Locker, "b")).Lock(background, redlock.Wait(50*ms))), redlock.ErrNoQuorum)
		a.took(50 * ms)
		a.clean()
	})
}
