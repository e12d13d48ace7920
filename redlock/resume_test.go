package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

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
	for name, meet := range map[string]func(c *client, k *redlock.Lock, downgraded func() error){
		"Unlock": func(c *client, k *redlock.Lock, downgraded func() error) {
			c.unlock(k)
			next := c.client().get(trying) // at once, whichever value the nodes had
			if err := downgraded(); err != nil {
				c.is(err, redlock.ErrReleased)
			}
			c.ended(k, redlock.ErrReleased)
			c.unlock(next)
		},
		"Detach": func(c *client, k *redlock.Lock, downgraded func() error) { // it gives the lock up, or says that it does not
			value, err := k.Detach()
			if err != nil {
				c.refused(err)
				c.ok(downgraded())
				c.unlock(k)
				return
			}
			c.ended(k, redlock.ErrReleased)
			if err := downgraded(); err != nil {
				c.is(err, redlock.ErrReleased)
			}
			c.unlock(c.must(c.Resume(background, "x", value)))
		},
		"ExtendFor": func(c *client, k *redlock.Lock, downgraded func() error) {
			c.start()
			c.ok(k.ExtendFor(background, ttl))
			c.that(k.Until().Sub(c.began) >= valid, "held for %v", k.Until().Sub(c.began))
			c.ok(downgraded())
			c.unlock(k)
		},
		"Close": func(c *client, k *redlock.Lock, downgraded func() error) {
			c.ok(c.Close())
			c.ended(k, redlock.ErrClosed)
			if err := downgraded(); err != nil && err != redlock.ErrClosed {
				c.is(err, redlock.ErrReleased, redlock.ErrClosed)
			}
		},
	} {
		for _, at := range steps(60, ms/2) {
			t.Run(fmt.Sprint(name, " ", at), func(t *testing.T) {
				rows(t, modelled(5, unobserved), strikes, func(c *client, strike func(*client)) {
					k := c.hold(redlock.Lease(ttl / 2))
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

// If a majority has forgotten the lock, Unlock says so at any moment of a Downgrade.
func TestLossDuringDowngrade(t *testing.T) {
	each(t, modelled(5), steps(40, ms/2), func(c *client, at time.Duration) {
		k := c.hold()
		c.del("x", 1, 2, 3)
		downgraded := begin(k.Downgrade)
		time.Sleep(at)
		c.is(k.Unlock(background), redlock.ErrLost)
		c.that(downgraded() != nil, "a lost lock was downgraded")
		c.clean()
	})
}

// With WithRevocation, a ForceUnlock ends the lock at once, also in the middle of a Downgrade.
func TestForceUnlockDuringDowngrade(t *testing.T) {
	scripted(5, redlock.WithRevocation()).play(t, func(a *client) {
		b := a.client()
		for _, at := range steps(40, ms/2) {
			k := a.get(locking)
			time.Sleep(sec)
			downgraded := beginAfter(5*ms, k.Downgrade)
			time.Sleep(at)
			b.ok(b.ForceUnlock(background, "x"))
			time.Sleep(50 * ms)
			a.ended(k, redlock.ErrLost)
			if err := downgraded(); err != nil {
				a.is(err, redlock.ErrLost)
			}
			a.is(k.Unlock(background), redlock.ErrLost)
			b.done(b.get(trying))
		}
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
			c.is(err, redlock.ErrLost, redlock.ErrNoQuorum)
			c.ended(k, redlock.ErrLost)
			for range 2 { // before and after Unlock
				free, err := k.Released(background)
				c.ok(err)
				c.same("Released", free, c.client().TryDo(background, "x", func(context.Context, *redlock.Lock) error { return nil }) == nil)
				c.is(k.Unlock(background), redlock.ErrLost)
				time.Sleep(sec)
			}
		})
	}
}

// The holder may have read the Until of an ExtendFor. No Downgrade moves that back, or asks for more than
// the MaxTTL, and writers stay out for that long.
func TestDowngradeKeepsUntil(t *testing.T) {
	dice := newDice(1)
	for _, drift := range []float64{0.01, 0.2} {
		scripted(3, redlock.WithDrift(drift)).play(t, func(c *client) {
			c.distance(0)
			for i := range time.Duration(12) {
				k := c.get(locking, redlock.Lease(sec), redlock.Meta("me"))
				c.ok(k.ExtendFor(background, ttl-i%2*dice.upTo(5*sec)))
				time.Sleep(i % 3 * dice.upTo(sec))
				until := k.Until()
				c.ok(k.Downgrade(background))
				c.that(strings.HasSuffix(k.Value(), ":me"), "the value %q has lost its Meta", k.Value())
				time.Sleep(time.Until(until) - 1)
				c.is(c.err(trying), redlock.ErrHeld)
				c.unlock(k)
			}
		})
	}
}

// detach returns the value of k for a Resume, and starts the stopwatch.
func (c *client) detach(k *redlock.Lock) string {
	c.Helper()
	value, err := k.Detach()
	c.ok(err)
	c.same("value", value, k.Value())
	c.start()
	return value
}

func resuming(value string) way {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return c.Resume(ctx, "x", value, opts...)
	}
}

// A Resume puts the old value back if it is cancelled or its Locker is closed, at any half millisecond of
// its round and of the write-back of its token.
func TestResumeCancelled(t *testing.T) {
	for _, end := range []error{canceled, redlock.ErrClosed} {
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

// A cancel or a Close ends the write-back, as it ends the acquire.
func TestWriteBackCancelled(t *testing.T) {
	for _, at := range steps(16, ms/2) {
		for _, end := range []error{expired, redlock.ErrClosed} {
			rows(t, modelled(3), lockOrTry, func(c *client, take way) {
				c.masters[0].outrun(time.Hour)
				ctx := background
				if end == expired {
					ctx = c.ending(at)
				} else {
					later(at, func() { _ = c.Close() })
				}
				c.is(errOf(take(c, ctx)), end)
				c.took(at)
				c.clean()
			})
		}
	}
}
