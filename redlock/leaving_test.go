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

// If the first waiter is cancelled during its round, the next one gets the lock no later than the first would have.
// Nothing stays locked.
func TestNextCallerFinishesTheRound(t *testing.T) {
	const trip = 4 * ms
	// The holder has a single key, so that the time of the waiter's round does not vary.
	type row struct{ hold, take taker }
	kinds := map[string]row{
		"lock":   {takers["lock"], takers["lock"]},
		"permit": {takers["permit"], takers["permit"]},
		"set":    {takers["lock"], takers["set"]},
	}
	rows(t, scripted(3), kinds, func(f *client, r row) {
		holder, c := f.plain(), f.plain()
		f.distance(trip / 2)
		// play returns how long after the release a call got the lock. The first waiter is cancelled at cancelAt.
		play := func(cancelAt time.Duration) (served time.Duration) {
			held, err := r.hold(background, holder)
			f.ok(err)
			ctx, cancel := context.WithCancel(background)
			defer cancel()
			var calls sync.WaitGroup
			var first sync.Once
			for _, ctx := range []context.Context{ctx, background} {
				calls.Go(func() {
					// A long lock is handed over briefly and then replaced, so that every kind of waiter makes a round.
					if k, err := r.take(ctx, c, TTL(time.Hour)); err == nil {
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
		f.empty()
	})
}

// impatientCalls makes a call every 2 ms on two Lockers, each of which gives up as limit says. It returns how many were
// served in the second half of 400 ms, when the backlog has built up.
func impatientCalls(f *client, take taker, limit func() (context.Context, context.CancelFunc)) int64 {
	const span = 400 * ms
	lockers := []*client{f.plain(), f.plain()}
	f.distance(2 * ms)
	// This holder has not queued, so it releases without a hand-over.
	first, err := take(background, f.plain())
	f.ok(err)
	var served atomic.Int64
	var calls sync.WaitGroup
	calls.Go(func() {
		time.Sleep(span * 3 / 8)
		f.ok(first.Unlock(background))
	})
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
			if elapsed := f.elapsed(); elapsed > span/2 && elapsed < span {
				served.Add(1)
			}
			f.ok(k.Unlock(background))
		})
		time.Sleep(2 * ms)
	}
	calls.Wait()
	return served.Load()
}

// A backlog that has reached the end of its calls' patience is served, however that patience is expressed.
func TestBacklogOfImpatientCalls(t *testing.T) {
	t.Parallel()
	const patience = 100 * ms
	limits := map[string]func() (context.Context, context.CancelFunc){
		"deadline": func() (context.Context, context.CancelFunc) { return context.WithTimeout(background, patience) },
		"cancellation": func() (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(background)
			time.AfterFunc(patience, cancel)
			return ctx, cancel
		},
	}
	for name, limit := range limits {
		t.Run(name, func(t *testing.T) {
			rows(t, scripted(1), takers, func(f *client, take taker) {
				served := impatientCalls(f, take, limit)
				f.that(served >= 4, "%d calls were served in 50 round trips", served)
			})
		})
	}
}

// A call inherits a round while it is in its observer, and that observer closes the Locker.
func TestCloseReleasesARoundThatWasNotPickedUp(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		holder := f.plain()
		roundIsPassedOn := make(chan struct{})
		var c *client
		c = f.plain(WithObserver(func(ctx context.Context, e Event) {
			if e.Kind == WaitStarted && ctx.Value(key{}) == "heir" {
				<-roundIsPassedOn
				f.ok(c.Close())
			}
		}))
		f.distance(2 * ms)
		k := holder.get(locking)
		first := c.queue(locking)
		heir := begin(func(context.Context) error { return errOf(c.Lock(as("heir"), "x", Fair())) })
		time.Sleep(100 * ms)
		time.AfterFunc(5*ms, first.cancel)
		f.ok(k.Unlock(background))
		f.is(first.err(), context.Canceled, ErrHeld)
		close(roundIsPassedOn)
		f.is(heir(), ErrClosed)
		time.Sleep(10 * ms) // The nodes notice that the subscriptions have ended.
		f.unlock(holder.get(trying))
	})
}
