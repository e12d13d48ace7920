package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// The following tests check that the advice in a self-deadlock error works.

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
	set.Context().Done() // This keeps the other members from the garbage collector.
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

func TestGoroutineThatFollowsTheFirstAdviceWaitsForItsTurn(t *testing.T) {
	forEachCase(t, embeddedNodes(3), selfDeadlocks, func(c *client, row selfDeadlock) {
		request, endRequest := context.WithCancel(background)
		outer := c.mustLock(row.outer(c, request))
		err := errOf(row.inner(c, context.WithoutCancel(outer.Context()), redlock.Wait(sec)))
		c.assertErrorIs(err, redlock.ErrHeld)
		firstAdvice, _, _ := strings.Cut(fmt.Sprint(err), row.nestedAdvice)
		c.assertTrue(strings.Contains(firstAdvice, "context.WithoutCancel of a context created before the lock"), "error: %v", err)

		followUp := c.enqueueWaiter(func(c *client, _ context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
			return row.inner(c, context.WithoutCancel(request), opts...)
		}, redlock.Wait(time.Minute))
		endRequest()
		time.Sleep(sec)
		followUp.requireWaiting()
		c.unlock(followUp.mustAcquireAfterUnlock(outer))
	})
}

func TestNestedCallThatFollowsItsAdviceIsServed(t *testing.T) {
	forEachCase(t, embeddedNodes(3), selfDeadlocks, func(c *client, row selfDeadlock) {
		outer := c.mustAcquire(row.outer)
		c.assertErrorContains(errOf(row.inner(c, outer.Context(), redlock.Wait(sec))), "for nested calls only, "+row.nestedAdvice)
		c.assertNoError(row.followNestedAdvice(c, outer, row.inner))
	})
}
