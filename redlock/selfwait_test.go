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

// This file follows the advice in the error of a call that would wait for itself.

// selfWait is a call, inner, that cannot be served while outer is held.
type selfWait struct {
	outer, inner way

	// nestedAdvice is what the error tells a nested call, and followNestedAdvice does that.
	nestedAdvice       string
	followNestedAdvice func(c *client, outer *redlock.Lock, inner way) error
}

var selfWaits = map[string]selfWait{
	"a lock":                   {locking, locking, "remove the call or use Reentrant", withReentrant},
	"a reader in a lock":       {locking, reading, "remove the call or use Reentrant", withReentrant},
	"a reader behind a writer": {readingBeforeAWriter, reading, "remove the call or use Reentrant", withReentrant},
	"a writer in a reader":     {reading, locking, "unlock first", afterUnlock},
	"a set in a lock":          {locking, lockingXAndY, "remove that lock name", withOnlyY},
	"a set in a reader":        {reading, lockingXAndY, "unlock first", afterUnlock},
	"a permit":                 {acquiring(1), acquiring(1), "unlock first", afterUnlock},
	"a set of permits":         {acquiring(2), acquiringBothPermits, "unlock first", afterUnlock},
}

func readingBeforeAWriter(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
	k, err := reading(c, ctx, opts...)
	begin(func(ctx context.Context) error {
		return c.Do(ctx, "x", func(context.Context, *redlock.Lock) error { return nil })
	})
	time.Sleep(sec)
	return k, err
}

func lockingXAndY(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
	return firstMember(multilock.New(c.Locker, "x", "y").Lock(ctx, opts...))
}

func acquiringBothPermits(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
	return firstMember(multilock.Permits(c.Semaphore("x", 2), 2).Lock(ctx, opts...))
}

func firstMember(set *multilock.Lock, err error) (*redlock.Lock, error) {
	if err != nil {
		return nil, err
	}
	set.Context().Done() // This keeps the other members from the garbage collector.
	return set.Locks()[0], nil
}

func withReentrant(c *client, outer *redlock.Lock, inner way) error {
	k, err := inner(c, outer.Context(), redlock.Reentrant())
	if err != nil {
		return err
	}
	return k.Unlock(background)
}

func afterUnlock(c *client, outer *redlock.Lock, inner way) error {
	c.unlock(outer)
	return c.get(inner, redlock.Wait(sec)).Unlock(background)
}

func withOnlyY(c *client, outer *redlock.Lock, _ way) error {
	return multilock.New(c.Locker, "y").Do(outer.Context(), func(context.Context, *multilock.Lock) error { return nil })
}

func TestGoroutineThatFollowsTheFirstAdviceWaitsForItsTurn(t *testing.T) {
	rows(t, scripted(3), selfWaits, func(c *client, row selfWait) {
		request, endRequest := context.WithCancel(background)
		outer := c.must(row.outer(c, request))
		err := errOf(row.inner(c, context.WithoutCancel(outer.Context()), redlock.Wait(sec)))
		c.is(err, redlock.ErrHeld)
		firstAdvice, _, _ := strings.Cut(fmt.Sprint(err), row.nestedAdvice)
		c.that(strings.Contains(firstAdvice, "context.WithoutCancel of a context created before the lock"), "error: %v", err)

		followUp := c.queue(func(c *client, _ context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
			return row.inner(c, context.WithoutCancel(request), opts...)
		}, redlock.Wait(time.Minute))
		endRequest()
		time.Sleep(sec)
		followUp.still()
		c.unlock(followUp.after(outer))
	})
}

func TestNestedCallThatFollowsItsAdviceIsServed(t *testing.T) {
	rows(t, scripted(3), selfWaits, func(c *client, row selfWait) {
		outer := c.get(row.outer)
		c.says(errOf(row.inner(c, outer.Context(), redlock.Wait(sec))), "for nested calls only, "+row.nestedAdvice)
		c.ok(row.followNestedAdvice(c, outer, row.inner))
	})
}
