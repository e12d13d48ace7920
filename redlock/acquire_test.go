package redlock_test

import (
	"context"
	"errors"
	"io/fs"
	"runtime"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// mustReenter returns a nested handle of lock.
func (c *client) mustReenter(lock *redlock.Lock) *redlock.Lock {
	c.Helper()
	return c.mustLock(blockingLock(c, lock.Context(), redlock.Reentrant()))
}

// With Reentrant, a holder gets another handle of the same lock, with the values of its own ctx.
func TestReentrant(t *testing.T) {
	type depth struct{}
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustLock(blockingLock(c, ctxWithValue("me"), redlock.Reentrant()))
		for i, acquire := range []acquireFunc{blockingLock, tryLock} {
			lock := c.mustLock(acquire(c, context.WithValue(outer.Context(), depth{}, i), redlock.Reentrant()))
			c.assertEqual("values of the context", []any{lock.Context().Value(contextKey{}), lock.Context().Value(depth{})}, []any{"me", i})
			c.assertEqual("the lock", []any{lock.Value(), lock.Token(), lock.Until()}, []any{outer.Value(), outer.Token(), outer.Until()})
			outer = lock
		}
		c.assertEqual("locks", c.HeldLockCount(), 1)
	})
}

// Many goroutines open and unlock handles, each twice concurrently. The lock is released with the last handle.
func TestReentrantConcurrently(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustHoldOnAllNodes()
		c.startCallers(50, func(string) error {
			for range 20 {
				lock := c.mustReenter(outer)
				first, second := startCallAfter(ms, lock.Unlock), startCallAfter(ms, lock.Unlock)
				c.assertTrue((first() == nil) != (second() == nil), "exactly one of two Unlocks must succeed")
			}
			return nil
		})()
		c.assertEqual("releases", c.requestCount(node.Release), 0)
		c.unlockAndAssertClean(outer)
	})
}

// A call that would wait for a lock which its own context holds is refused immediately.
func TestSelfDeadlockIsRejected(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		d, wait, three := modelNodes(3).build(c.T), redlock.Wait(time.Minute), c.Semaphore("x", 3)
		lock := c.mustAcquire(blockingLock)
		set, err := multilock.Join(multilock.On(c.Locker, "a"), multilock.On(d.Locker, "b")).Lock(lock.Context())
		c.assertNoError(err)
		first := c.mustLock(acquirePermit(1)(c, lock.Context()))
		others, err := multilock.Permits(three, 2).Lock(first.Context())
		c.assertNoError(err)
		r := c.mustLock(c.RLock(background, "r"))
		c.unlock(c.mustLock(c.RLock(r.Context(), "r")))
		c.enqueueWaiter(acquireNamed("r", (*redlock.Locker).Lock))

		c.resetStopwatch()
		for _, err := range []error{
			errOf(blockingLock(c, lock.Context(), wait)),
			errOf(tryLock(c, lock.Context())),
			errOf(blockingRLock(c, lock.Context(), wait)),
			errOf(multilock.New(c.Locker, "y", "x").Lock(lock.Context(), wait)),
			errOf(multilock.New(d.Locker, "y", "b").Lock(set.Context(), wait)),
			errOf(blockingLock(c, set.Context(), wait)), // The multi-lock was acquired within this lock.
			errOf(three.Acquire(others.Context(), wait)),
			errOf(multilock.Permits(three, 3).Lock(first.Context(), wait)),
			errOf(c.RLock(r.Context(), "r", wait, redlock.Fair())), // This would queue behind the writer that waits for "r".
		} {
			c.assertErrorIs(err, redlock.ErrHeld)
			c.assertErrorContains(err, "would deadlock")
		}
		c.assertElapsedBetween(0, sec)
		c.unlock(first)
		c.unlock(c.mustLock(acquirePermit(1)(c, others.Context(), wait)), lock) // That context holds different slots.
		c.assertErrorIs(errOf(blockingLock(c, lock.Context(), wait)), context.Canceled, redlock.ErrReleased)
	})
}

// Reentrant does not nest in a lock that was released or lost, or with a cancelled context. The call behaves like an ordinary acquisition.
func TestReentrantAfterReleaseOrCancel(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustHoldOnAllNodes()
		inner := c.mustReenter(outer)
		child, cancel := context.WithCancel(inner.Context())
		cancel()
		c.unlock(outer)
		for _, acquire := range []acquireFunc{blockingLock, tryLock, tryRLock} {
			c.assertErrorIs(errOf(acquire(c, outer.Context(), redlock.Reentrant())), context.Canceled, redlock.ErrReleased) // ErrReleased is the context's cause.
			c.assertErrorIs(errOf(acquire(c, child, redlock.Reentrant())), context.Canceled)
		}
		reenterWithoutCancel := func(lock *redlock.Lock) (*redlock.Lock, error) {
			return tryLock(c, context.WithoutCancel(lock.Context()), redlock.Reentrant())
		}
		c.assertErrorIs(errOf(reenterWithoutCancel(outer)), redlock.ErrHeld)
		c.unlockAndAssertClean(inner)
		lost := c.mustAcquire(tryRLock, redlock.Lease(sec))
		time.Sleep(2 * sec)
		lock := c.mustLock(reenterWithoutCancel(lost))
		c.assertTrue(lock.Value() != lost.Value(), "nested in a lock that was lost")
		c.assertNoError(c.Close())
		c.assertErrorIs(errOf(reenterWithoutCancel(lock)), redlock.ErrClosed)
	})
}

// workFunc is the function that Do runs while it holds the lock.
type workFunc = func(ctx context.Context, lock *redlock.Lock) error

// doFunc is Do or TryDo on x.
type doFunc = func(ctx context.Context, fn workFunc, opts ...redlock.LockOption) error

func forDoAndTryDo(t *testing.T, name string, f func(c *client, do doFunc)) {
	forEachCase(t, modelNodes(3), map[string]func(*redlock.Locker, context.Context, string, workFunc, ...redlock.LockOption) error{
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
			c.assertNoKeys()
		}
	})
	forDoAndTryDo(t, "fn unlocks", func(c *client, do doFunc) {
		c.assertNoError(do(background, func(ctx context.Context, lock *redlock.Lock) error {
			defer func() { c.assertErrorIs(context.Cause(ctx), redlock.ErrReleased) }()
			return lock.Unlock(ctx) // Its ctx ends with the lock.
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
		c.assertEqual("releases", c.broadcastCount(node.Release), 1)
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
		two, own := c.Semaphore("x", 2), func(context.Context, *redlock.Lock) error { return errCustom }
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
			err := do(background, func(ctx context.Context, _ *redlock.Lock) error { <-ctx.Done(); return result(ctx) }, redlock.Lease(sec))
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

// If the lock is lost or its Locker is closed while fn runs, fn's context is cancelled. Another client may hold the lock by then, so Do reports that in addition to fn's error.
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
				c.assertNoError(c.Close())
				c.assertErrorIs(context.Cause(ctx), redlock.ErrClosed)
				return errors.Join(result...)
			}), append(result, redlock.ErrReleased, redlock.ErrClosed)...)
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
