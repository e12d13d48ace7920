package redlock_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// A cancel at any millisecond of a round leaves no key, no renewal, and no request that could still set one.
func TestCancelAtEveryMillisecond(t *testing.T) {
	for name, strike := range map[string]func(c *client){
		"in order":   func(*client) {},
		"overtaking": func(c *client) { c.set(overtaken, 1, 2, 3, 4) },
		"no replies": func(c *client) { c.set(loses(node.Acquire, lostReply), 0, 2, 4) },
		"overdue":    func(c *client) { c.set(overdue, 2, 3, 4) },
		"two hung, one slow": func(c *client) {
			c.set(hung, 0, 1)
			c.set(takes(12*ms, 15*ms), 2)
		},
	} {
		for _, at := range steps(45, ms) {
			t.Run(fmt.Sprint(name, " ", at), func(t *testing.T) {
				rows(t, modelled(5, unobserved), lockOrTry, func(c *client, take way) {
					strike(c)
					ctx := cancelled(at)
					if k, err := take(c, ctx); err == nil {
						c.unlock(k)
					} else if ctx.Err() != nil {
						c.took(at)
						c.that(errors.Is(err, canceled) && errors.Is(err, errOwn), "error %v", err)
					}
					c.clean()
					c.silent(ttl)
				})
			})
		}
	}
}

// A round is rolled back on the nodes that may have the value, and never before it was sent to them.
func TestRollBack(t *testing.T) {
	modelled(5).run(t, "cancelled", func(c *client) {
		c.set(takes(10*ms, 10*ms))
		c.set(dead, 0)
		c.is(errOf(trying(c, c.ending(5*ms))), expired)
		c.same("releases on the node that nothing was sent to", c.count(node.Release, 0), 0)
		c.same("releases", c.times(c.sent(node.Release)), "[5ms 5ms 5ms 5ms]")
		c.clean()
	})
	modelled(5).run(t, "lost before all nodes were asked", func(c *client) {
		c.seize(time.Minute, 0, 1, 2)
		c.set(takes(0, 0), 0, 1, 2)
		c.set(stalls(10*ms), 3)
		c.is(c.err(trying), ErrHeld)
		c.same("releases on those that refused", c.count(node.Release, 0, 1, 2), 0)
		c.same("releases", c.times(c.sent(node.Release)), "[10ms 10ms]")
		c.clean()
	})
	modelled(3).run(t, "an acquire that was withdrawn is not released again", func(c *client) {
		c.set(func(w *weather) { w.unsent = 5 * ms }, 2)
		c.is(errOf(trying(c, c.ending(ms))), expired)
		c.clean()
		c.same("releases", c.count(node.Release, 2), 1)
	})
}

// If an acquire arrives after its release, the key is released again when the grant is heard.
func TestLateGrants(t *testing.T) {
	rows(t, modelled(5, WithNodeTimeout(10*ms)), map[string]func(c *client){
		"after an unlock":           func(c *client) { c.unlock(c.get(trying)) },
		"after a loss to the clock": func(c *client) { <-c.get(trying, Lease(25*ms)).Context().Done() },
		"after a loss": func(c *client) {
			c.seize(time.Minute, 0, 1, 2)
			c.is(c.err(trying), ErrHeld)
			c.took(6 * ms)
		},
		"after a cancel": func(c *client) {
			c.set(overtaken, 2)
			c.is(errOf(trying(c, c.ending(10*ms))), expired)
		},
	}, func(c *client, end func(*client)) {
		c.set(overtaken, 3, 4)
		end(c)
		c.at(45 * ms)
		c.empty()
		c.same("releases", []int{c.count(node.Release, 3), c.count(node.Release, 4)}, "[2 2]")
	})
}

// holdWithout takes a lock while a node is dead, so that the first renewal repairs it.
func (c *client) holdWithout(i int) *Lock {
	c.set(dead, i)
	defer c.set(well, i)
	return c.get(trying)
}

// An Extend has reached all nodes, and stays in the Send of its repair. That does not hold back the release.
func TestStalledRepair(t *testing.T) {
	rows(t, modelled(3), map[string]func(c *client, k *Lock){
		"Close": func(c *client, _ *Lock) {
			c.ok(c.Close())
			c.empty()
		},
		"Unlock with an ended ctx": func(c *client, k *Lock) {
			c.ok(k.Unlock(c.ending(0)))
			c.within(0, nodeTimeout)
		},
		"Unlock in a Downgrade": func(c *client, k *Lock) {
			c.set(hung)
			begin(k.Downgrade)
			time.Sleep(ms)
			c.set(well)
			c.that(k.Unlock(background) != nil || len(c.left()) < 2, "Unlock returned nil, and a majority has the key")
		},
	}, func(c *client, end func(*client, *Lock)) {
		k := c.holdWithout(2)
		c.set(stalls(2*sec), 2)
		begin(k.Extend)
		time.Sleep(20 * ms)
		c.set(well)
		end(c, k)
		time.Sleep(2 * ttl)
	})
}

// A repair that the release has overtaken leaves no key after Close.
func TestCloseAfterOvertakenRepair(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.holdWithout(2)
		c.set(stalls(2*ms), 0)
		extended := begin(k.Extend)
		time.Sleep(ms)
		c.ok(c.Close())
		c.empty()
		c.is(extended(), ErrReleased, ErrClosed)
	})
}

// Unlock is held up after the first node. A second release that falls due meanwhile must not come first: it
// would delete the key, and the one that counts would find the lock lost.
func TestSecondReleaseComesSecond(t *testing.T) {
	rows(t, modelled(3), map[string]func(*client, *Lock){
		"late grant": func(c *client, _ *Lock) { c.set(dead, 0) },
		"Downgrade": func(c *client, k *Lock) {
			time.Sleep(20 * ms)
			c.set(takes(ms, 15*ms))
			begin(k.Downgrade)
			time.Sleep(ms)
		},
		"repair": func(c *client, k *Lock) {
			c.del("x", 0)
			c.set(stalls(2*ms), 0)
			begin(k.Extend)
			time.Sleep(ms)
		},
	}, func(c *client, meanwhile func(*client, *Lock)) {
		c.set(takes(ms, 8*ms), 2)
		k := c.get(trying)
		c.set(func(w *weather) { w.halt = 10 * ms }, 0)
		meanwhile(c, k)
		c.unlock(k)
		c.that(c.count(node.Release, 2) > 1, "there was no second release")
		c.clean()
	})
}

// Calls that really run at the same time leave nothing. This is for -race.
func TestAllCallsAtOnce(t *testing.T) {
	for n := range 300 {
		modelled(3, unobserved).play(t, func(c *client) {
			c.set(takes(0, 0))
			k := c.holdWithout(2)
			c.masters[0].outrun(time.Duration(n%2) * ms)
			calls := []func(){
				func() { _ = k.Extend(background) },
				func() { _ = k.Downgrade(background) },
				func() { _, _, _ = k.Token(), k.Reason(), k.Until() },
				func() { _ = k.Unlock(background) },
				func() { _ = c.Close() },
			}
			var wg sync.WaitGroup
			for i := range calls {
				wg.Go(calls[(i+n)%len(calls)])
			}
			wg.Wait()
			c.clean()
		})
	}
}
