package redlock_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	. "github.com/quorumlock/redlock/redlock"
)

// This file tests what becomes of the turn of a call that gives up.

// taker takes a lock, a permit or a set, all of which the lock or the permits named x keep waiting.
type taker func(ctx context.Context, c *client, opts ...LockOption) (unlocker, error)

var takers = map[string]taker{
	"lock": func(ctx context.Context, c *client, opts ...LockOption) (unlocker, error) {
		return locking(c, ctx, opts...)
	},
	"permit": func(ctx context.Context, c *client, opts ...LockOption) (unlocker, error) {
		return acquiring(1)(c, ctx, opts...)
	},
	"set": func(ctx context.Context, c *client, opts ...LockOption) (unlocker, error) {
		return multilock.New(c.Locker, "x", "y").Lock(ctx, opts...)
	},
	"permits": func(ctx context.Context, c *client, opts ...LockOption) (unlocker, error) {
		return multilock.Permits(c.Semaphore("x", 2), 2).Lock(ctx, opts...)
	},
}

// Whenever the first waiter is cancelled, the next one gets the lock, no later than the first would have got it if
// that was in its round. Nothing stays locked.
func TestNextCallerFinishesTheRound(t *testing.T) {
	const trip = 4 * ms
	rows(t, scripted(3), takers, func(f *client, take taker) {
		holder, c := f.plain(), f.plain()
		f.distance(trip / 2)
		// play returns how long after the release a call got the lock. The first waiter is cancelled at cancelAt.
		play := func(cancelAt time.Duration) (served time.Duration) {
			// A long lock is handed over briefly and then replaced, so that every kind of waiter makes a round.
			held, err := take(background, holder)
			f.ok(err)
			ctx, cancel := context.WithCancel(background)
			defer cancel()
			var calls sync.WaitGroup
			var first sync.Once
			for _, ctx := range []context.Context{ctx, background} {
				calls.Go(func() {
					if k, err := take(ctx, c, TTL(time.Hour)); err == nil {
						first.Do(func() { served = f.elapsed() })
						f.ok(k.Unlock(background))
					}
				})
				time.Sleep(5 * ms)
			}
			time.Sleep(100 * ms)
			f.start()
			time.AfterFunc(cancelAt, cancel)
			f.ok(held.Unlock(background))
			calls.Wait()
			time.Sleep(300 * ms)
			return served
		}
		play(time.Minute) // This loads the scripts.
		undisturbed := play(time.Minute)
		served := play(undisturbed - trip/2)
		f.that(served <= undisturbed, "the next caller was served after %v, the first would have been after %v", served, undisturbed)
	})
}

// A backlog that has reached the end of its calls' patience is served, however that patience is expressed.
func TestBacklogOfImpatientCalls(t *testing.T) {
	const patience, span = 100 * ms, 400 * ms
	limits := map[string]func() (context.Context, context.CancelFunc){
		"deadline": func() (context.Context, context.CancelFunc) { return context.WithTimeout(background, patience) },
		"cancellation": func() (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(background)
			time.AfterFunc(patience, cancel)
			return ctx, cancel
		},
	}
	rows(t, modelled(3), limits, func(f *client, limit func() (context.Context, context.CancelFunc)) {
		lockers := []*client{f.client(), f.client()}
		for name, take := range takers {
			var served atomic.Int64
			var calls sync.WaitGroup
			f.start()
			for i := 0; f.elapsed() < span; i++ {
				calls.Go(func() {
					ctx, cancel := limit()
					defer cancel()
					// With a text of its own, no call can use a hand-over or a round that was meant for another.
					k, err := take(ctx, lockers[i%2], Meta(time.Now().String()))
					if err != nil {
						return
					}
					if f.elapsed() > span/2 {
						served.Add(1)
					}
					f.ok(k.Unlock(background))
				})
				time.Sleep(2 * ms)
			}
			calls.Wait()
			f.that(served.Load() >= 10, "%s: %d calls were served once the backlog had built up", name, served.Load())
		}
	})
}
