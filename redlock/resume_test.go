package redlock_test

import (
	"context"
	"errors"
	"testing"
	"time"

	. "github.com/quorumlock/redlock/redlock"
)

// detach returns the value of k for a Resume, and starts the stopwatch.
func (c *client) detach(k *Lock) string {
	c.Helper()
	value, err := k.Detach()
	c.ok(err)
	c.same("value", value, k.Value())
	c.start()
	return value
}

func resuming(value string) way {
	return func(c *client, ctx context.Context, opts ...LockOption) (*Lock, error) {
		return c.Resume(ctx, "x", value, opts...)
	}
}

// Detach stops renewal and keeps the keys, even after Close. In its own process the lock counts as released.
func TestDetach(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.hold()
		value := c.detach(k)
		c.ended(k, ErrReleased)
		for _, err := range []error{k.Unlock(background), k.Extend(background), errOf(k.Detach())} {
			c.is(err, ErrReleased)
		}
		c.idle()
		c.ok(c.Close())
		c.took(0)
		time.Sleep(5 * sec)
		c.same("nodes and requests", []int{len(c.have(value)), c.total()}, "[3 3]")
	})
}

// Resume replaces the value on every node, so the old handle cannot change the lock any more.
func TestResume(t *testing.T) {
	modelled(5).run(t, "detached", func(a *client) {
		old, b := a.hold(), a.client()
		resume := resuming(a.detach(old))
		k := b.get(resume)
		b.took(12 * ms)
		b.until(k, valid)
		b.rises(old, k)
		a.is(a.err(resume), ErrLost)
		time.Sleep(time.Minute)
		b.same("name and nodes", []any{k.Name(), b.have(k.Value())}, "[x [0 1 2 3 4]]")
		a.done(a.get(resuming(b.detach(k)), Lease(5*sec)))
	})
	modelled(3).run(t, "the holder lives", func(a *client) {
		old := a.hold()
		k := a.client().get(resuming(old.Value()))
		<-old.Context().Done() // its next renewal says so
		a.ended(old, ErrLost)
		time.Sleep(time.Minute)
		a.same("nodes", len(a.have(k.Value())), 3)
		a.done(k)
	})
	modelled(3).run(t, "a wrong value", func(c *client) {
		c.is(c.err(resuming("v")), ErrLost)
		c.seize(time.Minute)
		c.is(c.err(resuming("v")), ErrLost)
		c.same("nodes of the stranger", len(c.have(stranger)), 3)
	})
	scripted(5).run(t, "a reader", func(a *client) {
		b := a.client()
		r, other := a.get(tryReading), b.get(tryReading)
		resume := resuming(a.detach(r))
		k := b.get(resume)
		b.unlock(other)
		a.is(a.err(trying), ErrHeld)
		a.is(a.err(resume), ErrLost)
		b.unlock(k)
		a.done(a.get(trying))
	})
}

// When Resume has returned, the old value is lost to everybody: also to one who is nearer to the nodes.
func TestResumeIsFinal(t *testing.T) {
	rows(t, modelled(5), map[string]strike{"all answer": well, "two hang": hung}, func(near *client, s strike) {
		resume, far := resuming(near.detach(near.hold())), near.client()
		far.set(takes(20*ms, 20*ms))
		far.set(s, 0, 1)
		far.get(resume)
		far.took(80 * ms)
		near.is(near.err(resume), ErrLost)
	})
	// The lock is won before the second round trip. To wait for that takes neither the lock nor all of its
	// time, and no renewal is reported before the acquisition.
	type row struct{ lease, patience, took time.Duration }
	rows(t, modelled(5, WithNodeTimeout(50*ms)), map[string]row{
		"ctx ends":    {ttl, 50 * ms, 50 * ms},
		"short lease": {200 * ms, time.Hour, 101 * ms}, // 6 ms, and half of the 190 that are left
	}, func(c *client, r row) {
		resume := resuming(c.detach(c.client().hold()))
		later(7*ms, func() { c.same("AcquireEnded", len(c.events(AcquireEnded)), 1) })
		c.setAfter(ms, hung)
		c.ok(c.must(resume(c, c.ending(r.patience), Lease(r.lease))).Err())
		c.took(r.took)
	})
}

// A Resume that fails puts the old value back wherever it was replaced, for the time that it had.
func TestResumeFails(t *testing.T) {
	rows(t, modelled(5), map[string]strike{"dead": dead, "hung": hung, "mute": mute, "overdue": overdue}, func(c *client, s strike) {
		value := c.detach(c.hold())
		c.set(s, 0, 1, 2)
		c.is(c.err(resuming(value), Lease(sec)), ErrNoQuorum)
		c.set(well)
		c.set(takes(ms, ms))
		c.at(valid - 50*ms)
		c.same("nodes of the old value", len(c.have(value)), 5)
		c.idle()
		c.done(c.get(resuming(value)))
	})
	rows(t, modelled(5), map[string]strike{"gone from a majority": well, "and one is dead": dead}, func(c *client, s strike) {
		value := c.detach(c.hold())
		c.del("x", 0, 2, 4)
		c.set(s, 1)
		c.is(c.err(resuming(value)), ErrLost)
		c.set(well)
		time.Sleep(sec)
		c.same("nodes of the old value, and of any", []any{c.have(value), len(c.left())}, "[[1 3] 2]")
		c.idle()
		c.is(c.err(resuming(value)), ErrLost)
	})
}

// That is also so if it is cancelled or its Locker is closed, at any half millisecond of its round and of
// the write-back of its token.
func TestResumeCancelled(t *testing.T) {
	for _, end := range []error{canceled, ErrClosed} {
		each(t, modelled(5), steps(40, ms/2), func(a *client, at time.Duration) {
			value, b, ctx := a.detach(a.hold()), a.client(), background
			a.masters[0].outrun(time.Hour)
			if end == canceled {
				ctx = cancelled(at)
			} else {
				later(at, func() { _ = b.Close() })
			}
			k, err := b.Resume(ctx, "x", value)
			a.same("won", err == nil, at > 12*ms)
			time.Sleep(sec)
			if err != nil {
				a.is(err, end)
				a.same("nodes of the old value", len(a.have(value)), 5)
				k = a.get(resuming(value))
			}
			_ = k.Unlock(background) // Close may have been first
			a.clean()
		})
	}
}

// Two resume a lock at one moment, and each is first on half of the nodes. Neither may say that it is lost,
// since both put it back. If its holder unlocks it meanwhile, nobody does.
func TestResumesOfOneMoment(t *testing.T) {
	each(t, modelled(4), []bool{false, true}, func(holder *client, unlocked bool) {
		k, a, b := holder.hold(), holder.client(), holder.client()
		a.set(takes(9*ms, 9*ms), 1, 3)
		b.set(takes(9*ms, 9*ms), 0, 2)
		resume := resuming(k.Value())
		both := []*waiter{a.ask(resume), b.ask(resume)}
		if unlocked {
			time.Sleep(5 * ms)
			holder.is(k.Unlock(background), ErrLost)
		}
		for _, w := range both {
			if !unlocked || !errors.Is(w.err(), ErrLost) {
				w.is(w.err(), ErrNoQuorum)
			}
		}
		if time.Sleep(50 * ms); unlocked {
			holder.clean()
		} else {
			a.get(resume)
		}
	})
}
