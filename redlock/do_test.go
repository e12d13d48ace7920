package redlock_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// under is the function of a Do.
type under = func(ctx context.Context, k *Lock) error

// doing is Do or TryDo on x.
type doing = func(ctx context.Context, fn under, opts ...LockOption) error

func eachDo(t *testing.T, name string, f func(c *client, do doing)) {
	rows(t, modelled(3), map[string]func(*Locker, context.Context, string, under, ...LockOption) error{
		name + "/Do": (*Locker).Do, name + "/TryDo": (*Locker).TryDo,
	}, func(c *client, method func(*Locker, context.Context, string, under, ...LockOption) error) {
		f(c, func(ctx context.Context, fn under, opts ...LockOption) error {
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
			err := do(as("me"), func(ctx context.Context, k *Lock) error {
				kept = ctx
				c.same("value", ctx.Value(key{}), "me")
				c.until(k, 988*ms)
				time.Sleep(20 * ms)
				c.ok(ctx.Err())
				c.same("nodes", len(c.have(k.Value())), 3)
				return result
			}, Lease(sec))
			c.that(err == result, "error %v", err)
			c.is(kept.Err(), canceled)
			time.Sleep(20 * ms)
			c.empty()
		}
	})
	eachDo(t, "fn unlocks", func(c *client, do doing) {
		c.ok(do(background, func(ctx context.Context, k *Lock) error {
			defer func() { c.is(context.Cause(ctx), ErrReleased) }()
			return k.Unlock(ctx) // its ctx ends with the lock
		}))
		c.clean()
	})
	eachDo(t, "the release is not confirmed", func(c *client, do doing) {
		c.ok(do(background, func(context.Context, *Lock) error {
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
		c.Errorf("returned %v", do(background, func(context.Context, *Lock) error { panic("boom") }))
	})
	eachDo(t, "Goexit", func(c *client, do doing) {
		go func() {
			c.Errorf("returned %v", do(background, func(context.Context, *Lock) error {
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
		c.is(c.TryDo(background, "x", nil), ErrHeld)
		c.is(c.Do(background, "x", nil, Wait(0)), ErrHeld)
		c.is(c.Do(background, "x", func(context.Context, *Lock) error { return errOwn }), errOwn)
	})
}

// If the lock ends while fn runs, so does the ctx of fn. Another client may hold the lock then, so Do
// says so beside the error of fn.
func TestDoLost(t *testing.T) {
	for _, result := range [][]error{nil, {errOwn}} {
		eachDo(t, "time is up", func(c *client, do doing) {
			c.is(do(background, func(ctx context.Context, _ *Lock) error {
				<-ctx.Done()
				c.took(valid)
				c.is(context.Cause(ctx), ErrLost)
				return errors.Join(result...)
			}, Lease(ttl)), append(result, ErrLost)...)
		})
		eachDo(t, "closed", func(c *client, do doing) {
			c.is(do(background, func(ctx context.Context, _ *Lock) error {
				c.ok(c.Close())
				c.is(context.Cause(ctx), ErrClosed)
				return errors.Join(result...)
			}), append(result, ErrReleased, ErrClosed)...)
		})
	}
	eachDo(t, "taken away", func(c *client, do doing) {
		c.is(do(background, func(context.Context, *Lock) error {
			time.Sleep(20 * ms)
			c.seize(0)
			return nil
		}), ErrLost)
		c.same("nodes of the stranger", len(c.have(stranger)), 3)
	})
}

// The ctx of fn ends with the caller's, for the same cause. The lock is held until fn returns.
func TestDoCancelled(t *testing.T) {
	eachDo(t, "", func(c *client, do doing) {
		err := do(cancelled(50*ms), func(ctx context.Context, k *Lock) error {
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
