package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// doVariants has each variant of Do, with a lease of the default TTL. For a multi-lock, fn receives its last lock.
var doVariants = map[string]func(c *client, ctx context.Context, fn workFunc) error{
	"Do": func(c *client, ctx context.Context, fn workFunc) error {
		return c.Do(ctx, "x", fn, redlock.Lease(defaultTTL))
	},
	"TryRDo": func(c *client, ctx context.Context, fn workFunc) error {
		return c.TryRDo(ctx, "x", fn, redlock.Lease(defaultTTL))
	},
	"permit": func(c *client, ctx context.Context, fn workFunc) error {
		return c.Semaphore("x", 2).Do(ctx, fn, redlock.Lease(defaultTTL))
	},
	"multi-lock": func(c *client, ctx context.Context, fn workFunc) error {
		return multilock.New(c.Locker, "x", "y").Do(ctx, func(ctx context.Context, lock *multilock.Lock) error {
			return fn(ctx, lock.Locks()[1])
		}, redlock.Lease(defaultTTL))
	},
	"nested": func(c *client, ctx context.Context, fn workFunc) error {
		return c.Do(ctx, "x", func(ctx context.Context, _ *redlock.Lock) error {
			return c.Do(ctx, "x", fn, redlock.Reentrant())
		}, redlock.Lease(defaultTTL))
	},
}

// assertCanceledBy checks that ctx and a child of it are cancelled as soon as end returns, and that ctx has the given cause.
func (f *fleet) assertCanceledBy(ctx context.Context, end func(), cause error) {
	f.Helper()
	child, cancel := context.WithCancel(ctx)
	defer cancel()
	f.assertNoError(ctx.Err())
	end()
	f.assertErrorIs(child.Err(), context.Canceled)
	f.assertErrorIs(ctx.Err(), context.Canceled)
	f.assertErrorIs(context.Cause(ctx), cause)
}

// The context that Do passes to fn is a child of the caller's, and is also cancelled as soon as the lock is lost or released.
func TestWorkContext(t *testing.T) {
	for name, do := range doVariants {
		modelNodes(3).subtest(t, name+"/the caller cancels", func(c *client) {
			parent, cancel := context.WithCancelCause(background)
			defer cancel(nil)
			c.assertNoError(do(c, parent, func(ctx context.Context, lock *redlock.Lock) error {
				c.assertCanceledBy(ctx, func() { cancel(errCustom) }, errCustom)
				return lock.Err()
			}))
		})
		modelNodes(3).subtest(t, name+"/the caller's deadline", func(c *client) {
			c.assertErrorIs(do(c, c.ctxWithTimeout(sec), func(ctx context.Context, lock *redlock.Lock) error {
				deadline, _ := ctx.Deadline()
				c.assertEqual("deadline", deadline.Sub(c.stopwatchStart), sec)
				<-ctx.Done()
				c.assertErrorIs(context.Cause(ctx), errCustom)
				c.assertNoError(lock.Err())
				return ctx.Err()
			}), context.DeadlineExceeded)
		})
		modelNodes(3).subtest(t, name+"/a loss after that deadline is only a loss", func(c *client) {
			c.assertErrorIs(do(c, c.ctxWithTimeout(sec), func(ctx context.Context, _ *redlock.Lock) error {
				time.Sleep(2 * defaultTTL)
				return ctx.Err()
			}), redlock.ErrLost)
		})
		modelNodes(3).subtest(t, name+"/the lock is found lost", func(c *client) {
			c.assertErrorIs(do(c, background, func(ctx context.Context, lock *redlock.Lock) error {
				c.assertCanceledBy(ctx, func() {
					c.suspendHost(defaultTTL)
					c.assertErrorIs(lock.Err(), redlock.ErrLost)
				}, redlock.ErrLost)
				return nil
			}), redlock.ErrLost)
		})
		modelNodes(3).subtest(t, name+"/Err reads the clock", func(c *client) {
			c.assertErrorIs(do(c, background, func(ctx context.Context, _ *redlock.Lock) error {
				c.assertCanceledBy(ctx, func() {
					c.suspendHost(defaultTTL)
					c.assertErrorIs(ctx.Err(), context.Canceled)
				}, redlock.ErrLost)
				return nil
			}), redlock.ErrLost)
		})
		modelNodes(3).subtest(t, name+"/the function unlocks", func(c *client) {
			c.assertNoError(do(c, background, func(ctx context.Context, lock *redlock.Lock) error {
				c.assertCanceledBy(ctx, func() { c.unlock(lock) }, redlock.ErrReleased)
				return nil
			}))
		})
	}
}

// Err also reads the clock for an outer lock, whose Context the caller has given.
func TestWorkContextInsideAnotherLock(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustLock(c.Lock(background, "y", redlock.Lease(sec)))
		c.assertNoError(c.Do(outer.Context(), "x", func(ctx context.Context, _ *redlock.Lock) error {
			c.suspendHost(sec)
			c.assertErrorIs(context.Cause(ctx), redlock.ErrLost)
			return nil
		}))
	})
}

// countingContext counts the lookups of contextKey{}.
type countingContext struct {
	context.Context
	lookups *int
}

func (c countingContext) Value(wanted any) any {
	if wanted == (contextKey{}) {
		*c.lookups++
	}
	return c.Context.Value(wanted)
}

// A value that is missing is looked for once, however many calls of Do are nested. Loggers and
// tracers ask for such values all the time.
func TestWorkContextLooksUpValuesOnce(t *testing.T) {
	forEachValue(t, modelNodes(3), []string{"abcdefgh", "xxxxxxxx"}, func(c *client, names string) {
		var lookups int
		var descend func(ctx context.Context, names string) error
		descend = func(ctx context.Context, names string) error {
			if names == "" {
				lookups = 0
				c.assertEqual("value", ctx.Value(contextKey{}), nil)
				c.assertEqual("lookups", lookups, 1)
				return nil
			}
			return c.Do(ctx, names[:1], func(ctx context.Context, _ *redlock.Lock) error {
				return descend(ctx, names[1:])
			}, redlock.Reentrant())
		}
		c.assertNoError(descend(countingContext{background, &lookups}, names))
	})
}
