package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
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
			c.assertEqual("values of the context", []any{
				lock.Context().Value(contextKey{}),
				lock.Context().Value(depth{}),
			}, []any{"me", i})
			c.assertEqual("the lock", []any{lock.Value(), lock.Token(), lock.Until()},
				[]any{outer.Value(), outer.Token(), outer.Until()})
			outer = lock
		}
		c.assertEqual("locks", c.HeldLockCount(), 1)
	})
}

// Many goroutines open and unlock handles, each twice concurrently. The lock is released with the last handle.
func TestReentrantConcurrently(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustTryLockAndSleep()
		c.startCallers(50, func(string) error {
			for range 20 {
				lock, err := blockingLock(c, outer.Context(), redlock.Reentrant())
				if err != nil {
					return err
				}
				first := startCallAfter(ms, lock.Unlock)
				second := startCallAfter(ms, lock.Unlock)
				c.assertTrue((first() == nil) != (second() == nil), "exactly one of two Unlocks must succeed")
			}
			return nil
		})()
		c.assertEqual("releases", c.requestCount(protocol.OpRelease), 0)
		c.unlockAndAssertClean(outer)
	})
}

// A call that would wait for a lock which its own context holds is refused immediately.
func TestSelfDeadlockIsRejected(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		d := modelNodes(3).build(c.T)
		wait := redlock.Wait(time.Minute)
		three := c.Semaphore("x", 3)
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

// Reentrant does not nest in a lock that was released or lost, or with a cancelled context. The call behaves like an
// ordinary acquisition.
func TestReentrantAfterReleaseOrCancel(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		outer := c.mustTryLockAndSleep()
		inner := c.mustReenter(outer)
		child, cancel := context.WithCancel(inner.Context())
		cancel()
		c.unlock(outer)
		for _, acquire := range []acquireFunc{blockingLock, tryLock, tryRLock} {
			// ErrReleased is the context's cause.
			c.assertErrorIs(errOf(acquire(c, outer.Context(), redlock.Reentrant())), context.Canceled, redlock.ErrReleased)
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
		go c.Close()
		<-lock.Context().Done()
		c.assertErrorIs(errOf(reenterWithoutCancel(lock)), redlock.ErrClosed)
	})
}

func TestNestedRLockWaitsForNodesThatHaveFailed(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		outer := c.mustAcquire(blockingRLock)
		c.setLinks(refuseConnections)
		c.setLinksAfter(100*ms, healthy)
		c.unlockAndAssertClean(c.mustLock(blockingRLock(c, outer.Context())), outer)
	})
}

// selfDeadlock is a call, inner, that cannot be served while outer is held.
type selfDeadlock struct {
	outer, inner acquireFunc

	// nestedAdvice is what the error tells a nested call, and followNestedAdvice does that.
	nestedAdvice       string
	followNestedAdvice func(c *client, outer *redlock.Lock, inner acquireFunc) error
}

var selfDeadlocks = map[string]selfDeadlock{
	"a lock":                   {blockingLock, blockingLock, "remove the call or use Reentrant", withReentrant},
	"a reader in a lock":       {blockingLock, blockingRLock, "remove the call or use Reentrant", withReentrant},
	"a reader behind a writer": {rlockThenQueueWriter, blockingRLock, "remove the call or use Reentrant", withReentrant},
	"a writer in a reader":     {blockingRLock, blockingLock, "unlock first", afterUnlock},
	"a multi-lock in a lock":   {blockingLock, lockXAndY, "remove that lock name", withOnlyY},
	"a multi-lock in a reader": {blockingRLock, lockXAndY, "unlock first", afterUnlock},
	"a permit":                 {acquirePermit(1), acquirePermit(1), "unlock first", afterUnlock},
	"a multi-lock of permits":  {acquirePermit(2), acquireBothPermits, "unlock first", afterUnlock},
}

func rlockThenQueueWriter(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
	lock, err := blockingRLock(c, ctx, opts...)
	startCall(func(ctx context.Context) error {
		return c.Do(ctx, "x", doNothing)
	})
	time.Sleep(sec)
	return lock, err
}

func lockXAndY(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
	return firstMember(multilock.New(c.Locker, "x", "y").Lock(ctx, opts...))
}

func acquireBothPermits(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
	return firstMember(multilock.Permits(c.Semaphore("x", 2), 2).Lock(ctx, opts...))
}

func firstMember(set *multilock.Lock, err error) (*redlock.Lock, error) {
	if err != nil {
		return nil, err
	}
	return set.Locks()[0], nil
}

func withReentrant(c *client, outer *redlock.Lock, inner acquireFunc) error {
	lock, err := inner(c, outer.Context(), redlock.Reentrant())
	if err != nil {
		return err
	}
	return lock.Unlock(background)
}

func afterUnlock(c *client, outer *redlock.Lock, inner acquireFunc) error {
	c.unlock(outer)
	return c.mustAcquire(inner, redlock.Wait(sec)).Unlock(background)
}

func withOnlyY(c *client, outer *redlock.Lock, _ acquireFunc) error {
	return multilock.New(c.Locker, "y").Do(outer.Context(), func(context.Context, *multilock.Lock) error { return nil })
}

// A self-deadlock error first advises independent goroutines to use a context created before the lock. With such a
// context, the conflicting inner call must wait, and succeed after the outer lock is released.
func TestGoroutineThatFollowsTheFirstAdviceWaitsForItsTurn(t *testing.T) {
	forEachCase(t, embeddedNodes(3), selfDeadlocks, func(c *client, row selfDeadlock) {
		request, endRequest := context.WithCancel(background)
		outer := c.mustLock(row.outer(c, request))
		err := errOf(row.inner(c, context.WithoutCancel(outer.Context()), redlock.Wait(sec)))
		c.assertErrorIs(err, redlock.ErrHeld)
		firstAdvice, _, _ := strings.Cut(fmt.Sprint(err), row.nestedAdvice)
		c.assertTrue(strings.Contains(firstAdvice, "context.WithoutCancel of a context created before the lock"), "error: %v",
			err)

		followUp := c.enqueueWaiter(func(c *client, _ context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
			return row.inner(c, context.WithoutCancel(request), opts...)
		}, redlock.Wait(time.Minute))
		endRequest()
		time.Sleep(sec)
		followUp.requireWaiting()
		c.unlock(followUp.mustAcquireAfterUnlock(outer))
	})
}

// A self-deadlock error tells a nested call what to do, such as using Reentrant or unlocking first. Following the
// advice must succeed.
func TestNestedCallThatFollowsItsAdviceIsServed(t *testing.T) {
	forEachCase(t, embeddedNodes(3), selfDeadlocks, func(c *client, row selfDeadlock) {
		outer := c.mustAcquire(row.outer)
		c.assertErrorContains(errOf(row.inner(c, outer.Context(), redlock.Wait(sec))), "for nested calls only, "+row.nestedAdvice)
		c.assertNoError(row.followNestedAdvice(c, outer, row.inner))
	})
}
