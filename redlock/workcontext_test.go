package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// everyDo has a Do of each kind, with a Lease of a TTL. For a set, fn gets its last lock.
var everyDo = map[string]func(c *client, ctx context.Context, fn under) error{
	"Do": func(c *client, ctx context.Context, fn under) error { return c.Do(ctx, "x", fn, redlock.Lease(ttl)) },
	"TryRDo": func(c *client, ctx context.Context, fn under) error {
		return c.TryRDo(ctx, "x", fn, redlock.Lease(ttl))
	},
	"permit": func(c *client, ctx context.Context, fn under) error {
		return c.Semaphore("x", 2).Do(ctx, fn, redlock.Lease(ttl))
	},
	"set": func(c *client, ctx context.Context, fn under) error {
		return multilock.New(c.Locker, "x", "y").Do(ctx, func(ctx context.Context, k *multilock.Lock) error {
			return fn(ctx, k.Locks()[1])
		}, redlock.Lease(ttl))
	},
	"nested": func(c *client, ctx context.Context, fn under) error {
		return c.Do(ctx, "x", func(ctx context.Context, _ *redlock.Lock) error {
			return c.Do(ctx, "x", fn, redlock.Reentrant())
		}, redlock.Lease(ttl))
	},
}

// endsAtOnce fails unless ctx and a child of it have ended, for this cause, as soon as end returns.
func (f *fleet) endsAtOnce(ctx context.Context, end func(), cause error) {
	f.Helper()
	child, cancel := context.WithCancel(ctx)
	defer cancel()
	f.ok(ctx.Err())
	end()
	f.is(child.Err(), canceled)
	f.is(ctx.Err(), canceled)
	f.is(context.Cause(ctx), cause)
}

// The ctx of a Do is a child of the caller's, and also ends in the same step as its lock.
func TestWorkContext(t *testing.T) {
	for name, do := range everyDo {
		modelled(3).run(t, name+"/the caller cancels", func(c *client) {
			parent, cancel := context.WithCancelCause(background)
			defer cancel(nil)
			c.ok(do(c, parent, func(ctx context.Context, k *redlock.Lock) error {
				c.endsAtOnce(ctx, func() { cancel(errOwn) }, errOwn)
				return k.Err()
			}))
		})
		modelled(3).run(t, name+"/the caller's deadline", func(c *client) {
			c.is(do(c, c.ending(sec), func(ctx context.Context, k *redlock.Lock) error {
				deadline, _ := ctx.Deadline()
				c.same("deadline", deadline.Sub(c.began), sec)
				<-ctx.Done()
				c.is(context.Cause(ctx), errOwn)
				c.ok(k.Err())
				return ctx.Err()
			}), expired)
		})
		modelled(3).run(t, name+"/a loss after that deadline is only a loss", func(c *client) {
			c.is(do(c, c.ending(sec), func(ctx context.Context, _ *redlock.Lock) error {
				time.Sleep(2 * ttl)
				return ctx.Err()
			}), redlock.ErrLost)
		})
		modelled(3).run(t, name+"/the lock is found lost", func(c *client) {
			c.is(do(c, background, func(ctx context.Context, k *redlock.Lock) error {
				c.endsAtOnce(ctx, func() {
					c.suspend(ttl)
					c.is(k.Err(), redlock.ErrLost)
				}, redlock.ErrLost)
				return nil
			}), redlock.ErrLost)
		})
		modelled(3).run(t, name+"/Err reads the clock", func(c *client) {
			c.is(do(c, background, func(ctx context.Context, _ *redlock.Lock) error {
				c.endsAtOnce(ctx, func() {
					c.suspend(ttl)
					c.is(ctx.Err(), canceled)
				}, redlock.ErrLost)
				return nil
			}), redlock.ErrLost)
		})
		modelled(3).run(t, name+"/the function unlocks", func(c *client) {
			c.ok(do(c, background, func(ctx context.Context, k *redlock.Lock) error {
				c.endsAtOnce(ctx, func() { c.unlock(k) }, redlock.ErrReleased)
				return nil
			}))
		})
	}
}

// Err also reads the clock for an outer lock, whose Context the caller has given.
func TestWorkContextInsideAnotherLock(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		outer := c.must(c.Lock(background, "y", redlock.Lease(sec)))
		c.ok(c.Do(outer.Context(), "x", func(ctx context.Context, _ *redlock.Lock) error {
			c.suspend(sec)
			c.is(context.Cause(ctx), redlock.ErrLost)
			return nil
		}))
	})
}

// countingContext counts how often it is asked for the value of key{}.
type countingContext struct {
	context.Context
	lookups *int
}

func (c countingContext) Value(k any) any {
	if k == (key{}) {
		*c.lookups++
	}
	return c.Context.Value(k)
}

// A value that is missing is looked for once, however many calls of Do are nested. Loggers and
// tracers ask for such values all the time.
func TestWorkContextAsksItsCallerOnce(t *testing.T) {
	each(t, modelled(3), []string{"abcdefgh", "xxxxxxxx"}, func(c *client, names string) {
		var lookups int
		var descend func(ctx context.Context, names string) error
		descend = func(ctx context.Context, names string) error {
			if names == "" {
				lookups = 0
				c.same("value", ctx.Value(key{}), nil)
				c.same("lookups", lookups, 1)
				return nil
			}
			return c.Do(ctx, names[:1], func(ctx context.Context, _ *redlock.Lock) error {
				return descend(ctx, names[1:])
			}, redlock.Reentrant())
		}
		c.ok(descend(countingContext{background, &lookups}, names))
	})
}
