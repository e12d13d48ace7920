package redlock_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// nest returns another handle of k.
func (c *client) nest(k *Lock) *Lock {
	c.Helper()
	return c.must(locking(c, k.Context(), Reentrant()))
}

// With Reentrant, a holder gets another handle of its lock, at once and without a request. Each handle has
// its own Context and Unlock. The last Unlock releases the lock, in whatever order.
func TestReentrant(t *testing.T) {
	type depth struct{}
	each(t, modelled(3), [][]int{{2, 1, 0}, {0, 1, 2}, {1, 0, 2}}, func(c *client, order []int) {
		handles := []*Lock{c.must(locking(c, as("me"), Reentrant()))}
		for i, take := range []way{locking, trying} {
			outer := handles[i]
			k := c.must(take(c, context.WithValue(outer.Context(), depth{}, i), Reentrant()))
			c.same("values of the context", []any{k.Context().Value(key{}), k.Context().Value(depth{})}, []any{"me", i})
			c.same("the lock", []any{k.Value(), k.Token(), k.Until()}, []any{outer.Value(), outer.Token(), outer.Until()})
			handles = append(handles, k)
		}
		c.took(4 * ms)
		c.same("rounds and locks", []int{c.asked(node.Acquire), c.Held()}, "[1 1]")
		time.Sleep(time.Minute)
		for n, k := range pick(handles, order) {
			for _, open := range pick(handles, order[n:]) {
				c.ok(errors.Join(open.Err(), open.Context().Err()))
			}
			c.same("releases", c.count(node.Release), 0)
			c.unlock(k)
			c.is(k.Unlock(background), ErrReleased)
			c.is(k.Extend(background), ErrReleased)
			c.ended(k, ErrReleased)
		}
		c.same("releases", c.count(node.Release), 3)
		c.clean()
	})
}

// All handles end when the lock is lost. One that was unlocked before stays released.
func TestReentrantLost(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		outer := c.hold()
		middle := c.nest(outer)
		inner := c.nest(middle)
		c.unlock(outer, middle)
		c.del("x")
		<-inner.Context().Done()
		for k, cause := range map[*Lock]error{outer: ErrReleased, middle: ErrReleased, inner: ErrLost} {
			c.ended(k, cause)
			c.is(k.Unlock(background), cause)
		}
		k := c.must(locking(c, context.WithoutCancel(inner.Context()), Reentrant()))
		c.that(k.Value() != inner.Value(), "nested in a lock that was lost")
		c.done(k)
	})
}

func TestNotReentrant(t *testing.T) {
	modelled(3).run(t, "without the option, or for another Locker, context or name", func(c *client) {
		outer := c.hold(Reentrant(), Lease(sec)) // the outermost lock may have such options
		ctx := outer.Context()
		c.is(errOf(trying(c, ctx)), ErrHeld)
		c.is(errOf(trying(c.client(), ctx, Reentrant())), ErrHeld)
		c.is(c.err(trying, Reentrant()), ErrHeld)
		for _, opt := range []LockOption{Lease(ttl), MaxHold(ttl), TTL(ttl)} {
			c.refused(errOf(locking(c, ctx, Reentrant(), opt)))
		}
		y := c.must(c.TryLock(ctx, "y", Reentrant()))
		c.that(y.Value() != outer.Value(), "another name is nested")
		c.done(outer, y) // none of these calls has left a handle
	})
	modelled(3).run(t, "in what is over", func(c *client) {
		outer := c.hold()
		inner := c.nest(outer)
		child, cancel := context.WithCancel(inner.Context())
		cancel()
		c.unlock(outer)
		for _, take := range []way{locking, trying, tryReading} {
			c.is(errOf(take(c, outer.Context(), Reentrant())), canceled, ErrReleased) // its cause
			c.is(errOf(take(c, child, Reentrant())), canceled)
		}
		c.is(errOf(trying(c, context.WithoutCancel(outer.Context()), Reentrant())), ErrHeld)
		c.done(inner)
		k := c.hold()
		c.ok(c.Close())
		c.is(errOf(trying(c, context.WithoutCancel(k.Context()), Reentrant())), ErrClosed)
	})
	modelled(3).run(t, "in a Downgrade, after which others may read", func(c *client) {
		k := c.hold()
		downgraded := begin(k.Downgrade)
		time.Sleep(ms)
		c.is(errOf(locking(c, k.Context(), Reentrant())), ErrHeld)
		c.ok(downgraded())
		c.done(c.client().get(tryReading), k)
	})
}

// A lock with nested handles is neither detached nor downgraded.
func TestNestedStaysAsItIs(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		outer := c.hold()
		inner := c.nest(outer)
		for _, k := range []*Lock{outer, inner} {
			c.refused(errOf(k.Detach()))
			c.refused(k.Downgrade(background))
			c.ok(k.Err())
		}
		c.unlock(inner)
		c.ok(outer.Downgrade(background))
		c.detach(outer)
	})
}

// Many goroutines open and unlock handles, each twice at once. The lock is released with the last handle.
func TestReentrantConcurrently(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		outer := c.hold()
		c.throng(50, func(string) error {
			for range 20 {
				k := c.nest(outer)
				first, second := beginAfter(ms, k.Unlock), beginAfter(ms, k.Unlock)
				c.that((first() == nil) != (second() == nil), "not one of two Unlocks has counted")
			}
			return nil
		})()
		c.same("releases", c.count(node.Release), 0)
		c.done(outer)
	})
}

// A call that would wait for a lock which its own context holds is refused at once.
func TestLockWithItsOwnContext(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		d, wait, three := modelled(3).build(c.T), Wait(time.Minute), c.Semaphore("x", 3)
		k := c.get(locking)
		set, err := multilock.Join(multilock.On(c.Locker, "a"), multilock.On(d.Locker, "b")).Lock(k.Context())
		c.ok(err)
		first := c.must(acquiring(1)(c, k.Context()))
		others, err := multilock.Permits(three, 2).Lock(first.Context())
		c.ok(err)
		r := c.must(c.RLock(background, "r"))
		c.unlock(c.must(c.RLock(r.Context(), "r")))
		c.queue(on("r", (*Locker).Lock))

		c.start()
		for _, err := range []error{
			errOf(locking(c, k.Context(), wait)),
			errOf(trying(c, k.Context())),
			errOf(reading(c, k.Context(), wait)),
			errOf(multilock.New(c.Locker, "y", "x").Lock(k.Context(), wait)),
			errOf(multilock.New(d.Locker, "y", "b").Lock(set.Context(), wait)),
			errOf(locking(c, set.Context(), wait)), // the lock around the set
			errOf(three.Acquire(others.Context(), wait)),
			errOf(multilock.Permits(three, 3).Lock(first.Context(), wait)),
			errOf(c.RLock(r.Context(), "r", wait, Fair())), // behind the writer that waits for r
		} {
			c.is(err, ErrHeld)
			c.says(err, "wait for itself")
		}
		c.within(0, sec)
		c.unlock(first)
		c.unlock(c.must(acquiring(1)(c, others.Context(), wait)), k) // the permits of that context are others
		c.is(errOf(locking(c, k.Context(), wait)), canceled, ErrReleased)
	})
}

// A reader that asks for the exclusive lock would wait for itself. Reentrant lets readers and writers read.
func TestUpgradeIsRefused(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		r := c.get(tryReading)
		for _, take := range []way{locking, trying, locking.with(Reentrant()), trying.with(Reentrant())} {
			c.is(errOf(take(c, r.Context())), ErrHeld)
		}
		nested := c.must(reading(c, r.Context(), Reentrant()))
		c.unlock(r, nested)
		w := c.must(locking(c, context.WithoutCancel(r.Context()))) // that reader is over
		c.done(c.must(reading(c, w.Context(), Reentrant())), w)
	})
}
