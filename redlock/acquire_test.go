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

// nest returns another handle of k.
func (c *client) nest(k *redlock.Lock) *redlock.Lock {
	c.Helper()
	return c.must(locking(c, k.Context(), redlock.Reentrant()))
}

// With Reentrant, a holder gets another handle of the same lock, with the values of its own ctx.
func TestReentrant(t *testing.T) {
	type depth struct{}
	modelled(3).play(t, func(c *client) {
		outer := c.must(locking(c, as("me"), redlock.Reentrant()))
		for i, take := range []way{locking, trying} {
			k := c.must(take(c, context.WithValue(outer.Context(), depth{}, i), redlock.Reentrant()))
			c.same("values of the context", []any{k.Context().Value(key{}), k.Context().Value(depth{})}, []any{"me", i})
			c.same("the lock", []any{k.Value(), k.Token(), k.Until()}, []any{outer.Value(), outer.Token(), outer.Until()})
			outer = k
		}
		c.same("locks", c.Held(), 1)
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
		d, wait, three := modelled(3).build(c.T), redlock.Wait(time.Minute), c.Semaphore("x", 3)
		k := c.get(locking)
		set, err := multilock.Join(multilock.On(c.Locker, "a"), multilock.On(d.Locker, "b")).Lock(k.Context())
		c.ok(err)
		first := c.must(acquiring(1)(c, k.Context()))
		others, err := multilock.Permits(three, 2).Lock(first.Context())
		c.ok(err)
		r := c.must(c.RLock(background, "r"))
		c.unlock(c.must(c.RLock(r.Context(), "r")))
		c.queue(on("r", (*redlock.Locker).Lock))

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
			errOf(c.RLock(r.Context(), "r", wait, redlock.Fair())), // behind the writer that waits for r
		} {
			c.is(err, redlock.ErrHeld)
			c.says(err, "would deadlock")
		}
		c.within(0, sec)
		c.unlock(first)
		c.unlock(c.must(acquiring(1)(c, others.Context(), wait)), k) // the permits of that context are others
		c.is(errOf(locking(c, k.Context(), wait)), canceled, redlock.ErrReleased)
	})
}

// Nothing is nested in what is over, or with a context that has ended. The call has the usual errors.
func TestReentrantWithWhatIsOver(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		outer := c.hold()
		inner := c.nest(outer)
		child, cancel := context.WithCancel(inner.Context())
		cancel()
		c.unlock(outer)
		for _, take := range []way{locking, trying, tryReading} {
			c.is(errOf(take(c, outer.Context(), redlock.Reentrant())), canceled, redlock.ErrReleased) // its cause
			c.is(errOf(take(c, child, redlock.Reentrant())), canceled)
		}
		beyond := func(k *redlock.Lock) (*redlock.Lock, error) {
			return trying(c, context.WithoutCancel(k.Context()), redlock.Reentrant())
		}
		c.is(errOf(beyond(outer)), redlock.ErrHeld)
		c.done(inner)
		lost := c.get(tryReading, redlock.Lease(sec))
		time.Sleep(2 * sec)
		k := c.must(beyond(lost))
		c.that(k.Value() != lost.Value(), "nested in a lock that was lost")
		c.ok(c.Close())
		c.is(errOf(beyond(k)), redlock.ErrClosed)
	})
}

// under is the function of a Do.
type under = func(ctx context.Context, k *redlock.Lock) error

// doing is Do or TryDo on x.
type doing = func(ctx context.Context, fn under, opts ...redlock.LockOption) error

func eachDo(t *testing.T, name string, f func(c *client, do doing)) {
	rows(t, modelled(3), map[string]func(*redlock.Locker, context.Context, string, under, ...redlock.LockOption) error{
		name + "/Do": (*redlock.Locker).Do, name + "/TryDo": (*redlock.Locker).TryDo,
	}, func(c *client, method func(*redlock.Locker, context.Context, string, under, ...redlock.LockOption) error) {
		f(c, func(ctx context.Context, fn under, opts ...redlock.LockOption) error {
			return method(c.Locker, ctx, "x", fn, opts...)
		})
	})
}

// Do holds the lock while fn runs, returns the error of fn unchanged, and releases the lock whatever happens.
func TestDo(t *testing.T) {
	eachDo(t, "fn returns", func(c *client, do doing) {
		for _, result := range []error{nil, errOwn} {
			var kept context.Context
			c.start()
			err := do(as("me"), func(ctx context.Context, k *redlock.Lock) error {
				kept = ctx
				c.same("value", ctx.Value(key{}), "me")
				c.until(k, 988*ms)
				time.Sleep(20 * ms)
				c.ok(ctx.Err())
				c.same("nodes", len(c.have(k.Value())), 3)
				return result
			}, redlock.Lease(sec))
			c.that(err == result, "error %v", err)
			c.is(kept.Err(), canceled)
			time.Sleep(20 * ms)
			c.empty()
		}
	})
	eachDo(t, "fn unlocks", func(c *client, do doing) {
		c.ok(do(background, func(ctx context.Context, k *redlock.Lock) error {
			defer func() { c.is(context.Cause(ctx), redlock.ErrReleased) }()
			return k.Unlock(ctx) // its ctx ends with the lock
		}))
		c.clean()
	})
	eachDo(t, "the release is not confirmed", func(c *client, do doing) {
		c.ok(do(background, func(context.Context, *redlock.Lock) error {
			c.at(50 * ms)
			c.set(hung)
			return nil
		}))
		c.took(50*ms + nodeTimeout)
		c.clean()
	})
	eachDo(t, "panic", func(c *client, do doing) {
		defer c.clean()
		defer func() { c.same("recovered", recover(), "boom") }()
		c.Errorf("returned %v", do(background, func(context.Context, *redlock.Lock) error { panic("boom") }))
	})
	eachDo(t, "Goexit", func(c *client, do doing) {
		go func() {
			c.Errorf("returned %v", do(background, func(context.Context, *redlock.Lock) error {
				runtime.Goexit()
				return nil
			}))
		}()
		c.clean()
		c.same("releases", c.asked(node.Release), 1)
	})
}

// Without the lock fn does not run (it is nil here). Do waits, and TryDo does not.
func TestDoNotAcquired(t *testing.T) {
	modelled(3, every(100*ms)).play(t, func(c *client) {
		c.seize(sec)
		c.is(c.TryDo(background, "x", nil), redlock.ErrHeld)
		c.is(c.Do(background, "x", nil, redlock.Wait(0)), redlock.ErrHeld)
		c.is(c.Do(background, "x", func(context.Context, *redlock.Lock) error { return errOwn }), errOwn)
	})
}

// Readers and permits let a second fn in beside the first, but no more than their kind allows.
func TestDoOfEveryKind(t *testing.T) {
	modelled(3, every(100*ms)).play(t, func(c *client) {
		two, own := c.Semaphore("x", 2), func(context.Context, *redlock.Lock) error { return errOwn }
		c.seize(sec)
		c.is(c.TryRDo(background, "x", nil), redlock.ErrHeld)
		c.is(c.RDo(background, "x", func(context.Context, *redlock.Lock) error {
			c.is(c.TryDo(background, "x", nil), redlock.ErrHeld)
			return c.TryRDo(background, "x", own)
		}), errOwn)
		c.get(acquiring(2), redlock.Lease(sec))
		c.is(two.Do(background, func(context.Context, *redlock.Lock) error {
			c.is(two.TryDo(background, nil), redlock.ErrHeld)
			return two.Do(background, own)
		}), errOwn)
		c.is(two.TryDo(background, own), errOwn)
		c.clean()
	})
}

// A loss never passes for a cancelled request, and no error of fn is dropped.
func TestDoLostIsNotCancelled(t *testing.T) {
	eachDo(t, "", func(c *client, do doing) {
		lost := func(result func(context.Context) error) error {
			err := do(background, func(ctx context.Context, _ *redlock.Lock) error { <-ctx.Done(); return result(ctx) }, redlock.Lease(sec))
			time.Sleep(sec)
			return err
		}
		c.same("for Err", lost(context.Context.Err), "redlock: lock lost: the Lease expired")
		c.same("for Cause", lost(context.Cause), "redlock: lock lost: the Lease expired")
		err := lost(func(ctx context.Context) error { return &fs.PathError{Op: "read", Err: errors.Join(ctx.Err(), errOwn)} })
		c.is(err, redlock.ErrLost, errOwn)
		c.that(errors.As(err, new(*fs.PathError)), "%v has lost the type of the error of fn", err)
	})
}

// If the lock ends while fn runs, so does the ctx of fn. Another client may hold the lock then, so Do
// says so beside the error of fn.
func TestDoLost(t *testing.T) {
	for _, result := range [][]error{nil, {errOwn}} {
		eachDo(t, "time is up", func(c *client, do doing) {
			c.is(do(background, func(ctx context.Context, _ *redlock.Lock) error {
				<-ctx.Done()
				c.took(valid)
				c.is(context.Cause(ctx), redlock.ErrLost)
				return errors.Join(result...)
			}, redlock.Lease(ttl)), append(result, redlock.ErrLost)...)
		})
		eachDo(t, "closed", func(c *client, do doing) {
			c.is(do(background, func(ctx context.Context, _ *redlock.Lock) error {
				c.ok(c.Close())
				c.is(context.Cause(ctx), redlock.ErrClosed)
				return errors.Join(result...)
			}), append(result, redlock.ErrReleased, redlock.ErrClosed)...)
		})
	}
	eachDo(t, "taken away", func(c *client, do doing) {
		c.is(do(background, func(context.Context, *redlock.Lock) error {
			time.Sleep(20 * ms)
			c.seize(0)
			return canceled // the loss shows only at the release
		}), redlock.ErrLost)
		c.same("nodes of the stranger", len(c.have(stranger)), 3)
	})
}

// The ctx of fn ends with the caller's, for the same cause. The lock is held until fn returns.
func TestDoCancelled(t *testing.T) {
	eachDo(t, "", func(c *client, do doing) {
		err := do(cancelled(50*ms), func(ctx context.Context, k *redlock.Lock) error {
			<-ctx.Done()
			c.took(50 * ms)
			c.is(context.Cause(ctx), errOwn)
			time.Sleep(100 * ms)
			c.ok(k.Err())
			c.same("nodes", len(c.have(k.Value())), 3)
			return ctx.Err()
		})
		c.that(err == canceled, "error %v", err)
		c.took(154 * ms) // a majority has confirmed the release
		c.clean()
	})
}
