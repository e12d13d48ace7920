package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// A Downgrade gives the lock a new value and token, and wakes the readers that wait.
func TestDowngrade(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b, w := a.client(), a.get(trying, Meta("me"))
		ctx, value, token := w.Context(), w.Value(), w.Token()
		first, second := b.ask(reading), a.client().queue(reading)
		first.still()
		a.start()
		a.ok(w.Downgrade(background))
		r1, r2 := first.lock(), second.lock()
		a.within(0, heartbeat/2)
		a.that(w.Value() != value && strings.HasSuffix(w.Value(), ":me"), "value %q after %q", w.Value(), value)
		a.that(w.Token() > token, "token %d after %d", w.Token(), token)
		a.ok(w.Downgrade(background)) // does nothing
		time.Sleep(2 * ttl)
		a.ok(ctx.Err())
		a.unlock(r1, r2)
		a.is(b.err(trying), ErrHeld)
		a.unlock(w)
		a.is(context.Cause(ctx), ErrReleased)
		a.done(b.get(trying))
	})
}

// Another call comes at any half millisecond of a Downgrade, or before or after it, while the nodes are
// well, one of them is not, requests leave slowly, or the token has to be written back.
func TestDuringDowngrade(t *testing.T) {
	strikes := map[string]func(c *client){
		"well":       func(*client) {},
		"dead":       func(c *client) { c.set(dead, 0) },
		"hung":       func(c *client) { c.set(hung, 1) },
		"slow":       func(c *client) { c.set(stalls(2 * ms)) },
		"slow to go": func(c *client) { c.set(func(w *weather) { w.halt = 2 * ms }) },
		"write-back": func(c *client) { c.masters[0].outrun(time.Hour) },
	}
	for name, meet := range map[string]func(c *client, k *Lock, downgraded func() error){
		"Unlock": func(c *client, k *Lock, downgraded func() error) {
			c.unlock(k)
			next := c.client().get(trying) // at once, whichever value the nodes had
			if err := downgraded(); err != nil {
				c.is(err, ErrReleased)
			}
			c.ended(k, ErrReleased)
			c.unlock(next)
		},
		"Detach": func(c *client, k *Lock, downgraded func() error) { // it gives the lock up, or says that it does not
			value, err := k.Detach()
			if err != nil {
				c.refused(err)
				c.ok(downgraded())
				c.unlock(k)
				return
			}
			c.ended(k, ErrReleased)
			if err := downgraded(); err != nil {
				c.is(err, ErrReleased)
			}
			c.unlock(c.must(c.Resume(background, "x", value)))
		},
		"ExtendFor": func(c *client, k *Lock, downgraded func() error) {
			c.start()
			c.ok(k.ExtendFor(background, ttl))
			c.that(k.Until().Sub(c.began) >= valid, "held for %v", k.Until().Sub(c.began))
			c.ok(downgraded())
			c.unlock(k)
		},
		"Close": func(c *client, k *Lock, downgraded func() error) {
			c.ok(c.Close())
			c.ended(k, ErrClosed)
			if err := downgraded(); err != nil && err != ErrClosed {
				c.is(err, ErrReleased, ErrClosed)
			}
		},
	} {
		for _, at := range steps(60, ms/2) {
			t.Run(fmt.Sprint(name, " ", at), func(t *testing.T) {
				rows(t, modelled(5, unobserved), strikes, func(c *client, strike func(*client)) {
					k := c.hold(Lease(ttl / 2))
					strike(c)
					downgraded := beginAfter(5*ms, k.Downgrade)
					time.Sleep(at)
					meet(c, k, downgraded)
					c.clean()
				})
			})
		}
	}
}

// If ctx ends, the lock is shared by then, or lost.
func TestDowngradeCancelled(t *testing.T) {
	each(t, modelled(5), steps(16, ms/2), func(c *client, at time.Duration) {
		defer c.clean()
		k := c.hold()
		err := k.Downgrade(cancelled(at))
		if at > 6*ms {
			c.ok(err)
			c.unlock(k)
			return
		}
		c.is(err, ErrLost, canceled)
		c.is(k.Unlock(background), ErrLost)
	})
}

// If a majority has forgotten the lock, Unlock says so at any moment of a Downgrade.
func TestLossDuringDowngrade(t *testing.T) {
	each(t, modelled(5), steps(40, ms/2), func(c *client, at time.Duration) {
		k := c.hold()
		c.del("x", 1, 2, 3)
		downgraded := begin(k.Downgrade)
		time.Sleep(at)
		c.is(k.Unlock(background), ErrLost)
		c.that(downgraded() != nil, "a lost lock was downgraded")
		c.clean()
	})
}

// With WithRevocation, a ForceUnlock ends the lock at once, also in the middle of a Downgrade.
func TestForceUnlockDuringDowngrade(t *testing.T) {
	scripted(5, WithRevocation()).play(t, func(a *client) {
		b := a.client()
		for _, at := range steps(40, ms/2) {
			k := a.get(locking)
			time.Sleep(sec)
			downgraded := beginAfter(5*ms, k.Downgrade)
			time.Sleep(at)
			b.ok(b.ForceUnlock(background, "x"))
			time.Sleep(50 * ms)
			a.ended(k, ErrLost)
			if err := downgraded(); err != nil {
				a.is(err, ErrLost)
			}
			a.is(k.Unlock(background), ErrLost)
			b.done(b.get(trying))
		}
	})
}

// What Unlock says while the nodes have not all answered a Downgrade.
func TestUnlockInAnUndecidedDowngrade(t *testing.T) {
	// unlock begins a Downgrade. After d the network is well, and after more Unlock is called.
	unlock := func(c *client, k *Lock, d, more time.Duration) error {
		downgraded := begin(k.Downgrade)
		time.Sleep(d)
		c.set(well)
		c.set(takes(ms, ms))
		time.Sleep(more)
		defer c.clean()
		defer func() { c.is(downgraded(), ErrReleased) }()
		return k.Unlock(background)
	}
	modelled(3).run(t, "its requests are lost", func(c *client) {
		k := c.hold()
		c.set(hung)
		c.ok(unlock(c, k, ms, 0))
	})
	modelled(3).run(t, "its requests are lost, and so is the lock", func(c *client) {
		k := c.hold()
		c.set(hung)
		c.seize(ttl)
		c.is(unlock(c, k, ms, 248*ms), ErrLost) // the release is answered after the time-out
	})
	modelled(3).run(t, "nodes that have yet to refuse it hide no loss", func(c *client) {
		k := c.hold()
		c.seize(ttl)
		c.set(takes(ms, 50*ms))
		c.is(unlock(c, k, 5*ms, 0), ErrLost)
	})
	modelled(3).run(t, "one node never had the lock, and one was emptied", func(c *client) {
		k := c.holdWithout(2)
		time.Sleep(20 * ms)
		c.masters[1].wipe(time.Minute, true)
		c.ok(unlock(c, k, ms/2, 0))
	})
	modelled(3).run(t, "a node that refuses it had the lock", func(c *client) {
		k := c.hold()
		c.seize(time.Minute, 0, 2)
		c.set(hung, 0)
		begin(k.Downgrade)
		time.Sleep(ms / 2)
		c.is(k.Unlock(background), ErrNoQuorum)
	})
	modelled(5).run(t, "nodes that were down have the old value", func(c *client) {
		k := c.get(trying)
		c.set(dead, 0, 1)
		c.set(hung, 2)
		downgraded := begin(k.Downgrade)
		time.Sleep(50 * ms)
		c.is(k.Unlock(background), ErrNoQuorum)
		c.is(downgraded(), ErrReleased)
		c.clean()
	})
	scripted(5).run(t, "busy nodes were not asked yet", func(a *client) {
		b := a.client()
		b.unlock(b.get(trying)) // it is connected now
		k, other := a.get(trying), a.ask(on("y", (*Locker).Lock))
		time.Sleep(time.Nanosecond) // its requests are on their way
		downgraded := begin(k.Downgrade)
		time.Sleep(time.Nanosecond)
		a.unlock(k)
		b.unlock(b.get(trying))
		a.is(downgraded(), ErrReleased)
		a.done(other.lock())
	})
}

// If no majority confirms a Downgrade, others may read already, so the lock is lost. Released says whether
// others can take it, whichever value each node has.
func TestDowngradeWithoutQuorum(t *testing.T) {
	for code := range 27 {
		fates := []loss{loss(code % 3), loss(code / 3 % 3), loss(code / 9)}
		modelled(3).run(t, fmt.Sprint(fates), func(c *client) {
			defer c.clean()
			k := c.hold()
			for i, fate := range fates {
				c.set(loses(node.Resume, fate), i)
			}
			err := k.Downgrade(background)
			if slices.Sorted(slices.Values(fates))[1] == delivered {
				c.ok(err)
				c.unlock(k)
				return
			}
			c.is(err, ErrLost, ErrNoQuorum)
			c.ended(k, ErrLost)
			for range 2 { // before and after Unlock
				free, err := k.Released(background)
				c.ok(err)
				c.same("Released", free, c.client().TryDo(background, "x", func(context.Context, *Lock) error { return nil }) == nil)
				c.is(k.Unlock(background), ErrLost)
				time.Sleep(sec)
			}
		})
	}
}

// The Reason names the nodes that did not agree to a Downgrade. If they did, it does not name those that
// failed before.
func TestReasonAfterDowngrade(t *testing.T) {
	modelled(3).run(t, "refused", func(c *client) {
		k := c.get(trying)
		c.del("x", 0, 1)
		c.is(k.Downgrade(background), ErrLost)
		c.blames(k.Reason(), 0, 1)
	})
	modelled(3).run(t, "agreed", func(c *client) {
		k := c.get(trying, Lease(ttl))
		c.set(hung)
		c.is(k.Extend(c.ending(sec)), ErrNoQuorum, expired)
		c.set(well)
		c.ok(k.Downgrade(background))
		time.Sleep(ttl)
		c.is(k.Reason(), ErrLost)
		c.blames(k.Reason())
	})
}

// The holder may have read the Until of an ExtendFor. No Downgrade moves that back, or asks for more than
// the MaxTTL, and writers stay out for that long.
func TestDowngradeKeepsUntil(t *testing.T) {
	dice := newDice(1)
	for _, drift := range []float64{0.01, 0.2} {
		scripted(3, WithDrift(drift)).play(t, func(c *client) {
			c.distance(0)
			for i := range time.Duration(12) {
				k := c.get(locking, Lease(sec))
				c.ok(k.ExtendFor(background, ttl-i%2*dice.upTo(5*sec)))
				time.Sleep(i % 3 * dice.upTo(sec))
				until := k.Until()
				c.ok(k.Downgrade(background))
				time.Sleep(time.Until(until) - 1)
				c.is(c.err(trying), ErrHeld)
				c.unlock(k)
			}
		})
	}
}
