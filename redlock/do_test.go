package redlock_test

import (
	"context"
	"errors"
	"io/fs"
	"runtime"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// workFunc is the function that Do runs while it holds the lock.
type workFunc = func(ctx context.Context, lock *redlock.Lock) error

// doFunc is Do or TryDo on x.
type doFunc = func(ctx context.Context, fn workFunc, opts ...redlock.LockOption) error

func forDoAndTryDo(t *testing.T, name string, f func(c *client, do doFunc)) {
	forEachCase(t, modelNodes(3), map[string]func(*redlock.Locker, context.Context, string, workFunc,
		...redlock.LockOption) error{
		name + "/Do": (*redlock.Locker).Do, name + "/TryDo": (*redlock.Locker).TryDo,
	}, func(c *client, method func(*redlock.Locker, context.Context, string, workFunc, ...redlock.LockOption) error) {
		f(c, func(ctx context.Context, fn workFunc, opts ...redlock.LockOption) error {
			return method(c.Locker, ctx, "x", fn, opts...)
		})
	})
}

// Do holds the lock while fn runs, returns the error of fn unchanged, and releases the lock whatever happens.
func TestDo(t *testing.T) {
	forDoAndTryDo(t, "fn returns", func(c *client, do doFunc) {
		for _, result := range []error{nil, errCustom} {
			var kept context.Context
			c.resetStopwatch()
			err := do(ctxWithValue("me"), func(ctx context.Context, lock *redlock.Lock) error {
				kept = ctx
				c.assertEqual("value", ctx.Value(contextKey{}), "me")
				c.assertValidUntil(lock, 988*ms)
				time.Sleep(20 * ms)
				c.assertNoError(ctx.Err())
				c.assertEqual("nodes", len(c.nodesWithValue(lock.Value())), 3)
				return result
			}, redlock.Lease(sec))
			c.assertTrue(err == result, "error %v", err)
			c.assertErrorIs(kept.Err(), context.Canceled)
			time.Sleep(20 * ms)
			c.assertNoOwnKeys()
		}
	})
	forDoAndTryDo(t, "fn unlocks", func(c *client, do doFunc) {
		c.assertNoError(do(background, func(ctx context.Context, lock *redlock.Lock) error {
			defer func() { c.assertErrorIs(context.Cause(ctx), redlock.ErrReleased) }()
			return lock.Unlock(ctx) // Unlock cancels this context.
		}))
		c.healAndAssertClean()
	})
	forDoAndTryDo(t, "the release is not confirmed", func(c *client, do doFunc) {
		c.assertNoError(do(background, func(context.Context, *redlock.Lock) error {
			c.sleepUntil(50 * ms)
			c.setLinks(dropRequests)
			return nil
		}))
		c.assertElapsed(50*ms + nodeTimeout)
		c.healAndAssertClean()
	})
	forDoAndTryDo(t, "panic", func(c *client, do doFunc) {
		defer c.healAndAssertClean()
		defer func() { c.assertEqual("recovered", recover(), "boom") }()
		c.Errorf("returned %v", do(background, func(context.Context, *redlock.Lock) error { panic("boom") }))
	})
	forDoAndTryDo(t, "Goexit", func(c *client, do doFunc) {
		go func() {
			c.Errorf("returned %v", do(background, func(context.Context, *redlock.Lock) error {
				runtime.Goexit()
				return nil
			}))
		}()
		c.healAndAssertClean()
		c.assertEqual("releases", c.broadcastCount(protocol.OpRelease), 1)
	})
}

// Without the lock fn does not run (it is nil here). Do waits, and TryDo does not.
func TestDoNotAcquired(t *testing.T) {
	modelNodes(3, retryEvery(100*ms)).run(t, func(c *client) {
		c.plantForeignLock(sec)
		c.assertErrorIs(c.TryDo(background, "x", nil), redlock.ErrHeld)
		c.assertErrorIs(c.Do(background, "x", nil, redlock.Wait(0)), redlock.ErrHeld)
		c.assertErrorIs(c.Do(background, "x", func(context.Context, *redlock.Lock) error { return errCustom }), errCustom)
	})
}

// RDo and Semaphore.Do admit a second concurrent fn, but exclude a writer and a third permit holder, respectively.
func TestDoWithReadLocksAndPermits(t *testing.T) {
	modelNodes(3, retryEvery(100*ms)).run(t, func(c *client) {
		two := c.Semaphore("x", 2)
		own := func(context.Context, *redlock.Lock) error { return errCustom }
		c.plantForeignLock(sec)
		c.assertErrorIs(c.TryRDo(background, "x", nil), redlock.ErrHeld)
		c.assertErrorIs(c.RDo(background, "x", func(context.Context, *redlock.Lock) error {
			c.assertErrorIs(c.TryDo(background, "x", nil), redlock.ErrHeld)
			return c.TryRDo(background, "x", own)
		}), errCustom)
		c.mustAcquire(acquirePermit(2), redlock.Lease(sec))
		c.assertErrorIs(two.Do(background, func(context.Context, *redlock.Lock) error {
			c.assertErrorIs(two.TryDo(background, nil), redlock.ErrHeld)
			return two.Do(background, own)
		}), errCustom)
		c.assertErrorIs(two.TryDo(background, own), errCustom)
		c.healAndAssertClean()
	})
}

// If the lock is lost, the error of Do matches ErrLost but not context.Canceled, and still wraps fn's own error.
func TestDoLostIsNotCancelled(t *testing.T) {
	forDoAndTryDo(t, "", func(c *client, do doFunc) {
		lost := func(result func(context.Context) error) error {
			err := do(background, func(ctx context.Context, _ *redlock.Lock) error {
				<-ctx.Done()
				return result(ctx)
			}, redlock.Lease(sec))
			time.Sleep(sec)
			return err
		}
		c.assertEqual("for Err", lost(context.Context.Err), "redlock: lock lost: the Lease expired")
		c.assertEqual("for Cause", lost(context.Cause), "redlock: lock lost: the Lease expired")
		err := lost(func(ctx context.Context) error {
			return &fs.PathError{Op: "read", Err: errors.Join(ctx.Err(), errCustom)}
		})
		c.assertErrorIs(err, redlock.ErrLost, errCustom)
		c.assertTrue(errors.As(err, new(*fs.PathError)), "%v has lost the type of the error of fn", err)
	})
}

// If the lock is lost or its Locker is closed while fn runs, fn's context is cancelled. The work may be
// incomplete, so Do reports that in addition to fn's error.
func TestDoLost(t *testing.T) {
	for _, result := range [][]error{nil, {errCustom}} {
		forDoAndTryDo(t, "lease expires", func(c *client, do doFunc) {
			c.assertErrorIs(do(background, func(ctx context.Context, _ *redlock.Lock) error {
				<-ctx.Done()
				c.assertElapsed(defaultValidity)
				c.assertErrorIs(context.Cause(ctx), redlock.ErrLost)
				return errors.Join(result...)
			}, redlock.Lease(defaultTTL)), append(result, redlock.ErrLost)...)
		})
		forDoAndTryDo(t, "closed", func(c *client, do doFunc) {
			c.assertErrorIs(do(background, func(ctx context.Context, _ *redlock.Lock) error {
				go c.Close()
				<-ctx.Done()
				c.assertErrorIs(context.Cause(ctx), redlock.ErrClosed)
				return errors.Join(result...)
			}), append(result, redlock.ErrClosed)...)
		})
	}
	forDoAndTryDo(t, "keys overwritten", func(c *client, do doFunc) {
		c.assertErrorIs(do(background, func(context.Context, *redlock.Lock) error {
			time.Sleep(20 * ms)
			c.plantForeignLock(noExpiry)
			return context.Canceled // The loss shows only at the release.
		}), redlock.ErrLost)
		c.assertEqual("nodes with the foreign value", len(c.nodesWithValue(foreignValue)), 3)
	})
}

// The context of fn is cancelled with the caller's, with the same cause. The lock is held until fn returns.
func TestDoCancelled(t *testing.T) {
	forDoAndTryDo(t, "", func(c *client, do doFunc) {
		err := do(ctxCanceledAfter(50*ms), func(ctx context.Context, lock *redlock.Lock) error {
			<-ctx.Done()
			c.assertElapsed(50 * ms)
			c.assertErrorIs(context.Cause(ctx), errCustom)
			time.Sleep(100 * ms)
			c.assertNoError(lock.Err())
			c.assertEqual("nodes", len(c.nodesWithValue(lock.Value())), 3)
			return ctx.Err()
		})
		c.assertTrue(err == context.Canceled, "error %v", err)
		c.assertElapsed(154 * ms) // A majority has confirmed the release.
		c.healAndAssertClean()
	})
}

// The documentation of Do recommends this way to detect an unconfirmed MinHold. The error must not match
// context.Canceled.
func TestDoReportsAnUnconfirmedMinHold(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		err := c.Do(background, "x", func(ctx context.Context, lock *redlock.Lock) error {
			c.setLinks(refuseConnections, node0, node1)
			return lock.Unlock(context.WithoutCancel(ctx))
		}, redlock.MinHold(time.Minute))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
	})
}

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

// assertCanceledBy checks that ctx and a child of it are cancelled as soon as end returns, and that ctx has the given
// cause.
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

// The context that Do passes to fn is a child of the caller's, and is also cancelled as soon as the lock is lost or
// released.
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
