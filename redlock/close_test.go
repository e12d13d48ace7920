package redlock_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// Close releases all held locks, and waits until all nodes have confirmed that.
func TestCloseReleases(t *testing.T) {
	modelled(5).play(t, func(c *client) {
		for i := range 9 {
			c.must(c.TryLock(background, fmt.Sprint(i)))
		}
		c.hold()
		c.ok(c.Close())
		c.took(10*ms + 9) // the last of ten on one connection
		c.empty()
		c.idle()
		for _, k := range c.kept {
			c.ended(k, ErrClosed)
			c.is(k.Unlock(background), ErrReleased, ErrClosed)
			c.is(k.Extend(background), ErrReleased, ErrClosed)
		}
		c.ok(c.Close())
		c.took(10*ms + 9)
	})
}

// Nothing is sent by a closed Locker, or with a context that has ended.
func TestNothingIsSent(t *testing.T) {
	refuses := func(c *client, ctx context.Context, want ...error) {
		for range 20 { // select may choose either case
			for _, take := range []way{locking, trying, reading, acquiring(2), tryAcquiring(2)} {
				c.is(errOf(take(c, ctx)), want...)
			}
			c.is(errOf(c.Inspect(ctx, "x")), want...)
			c.is(errOf(c.Resume(ctx, "x", "value")), want...)
			c.is(errOf(multilock.New(c.Locker, "x", "y").TryLock(ctx)), want...)
			c.is(c.ForceUnlock(ctx, "x"), want...)
			c.is(c.Do(ctx, "x", nil), want...)
			c.is(c.TryDo(ctx, "x", nil), want...)
		}
		c.same("requests", c.total(), 0)
		c.idle()
	}
	modelled(3).run(t, "cancelled", func(c *client) { refuses(c, cancelled(0), canceled, errOwn) })
	modelled(3).run(t, "closed", func(c *client) {
		c.ok(c.Close())
		refuses(c, background, ErrClosed)
	})
}

// Close ends all waiters at once, in any state, and leaves nothing of theirs on the nodes.
func TestCloseEndsWaiters(t *testing.T) {
	each(t, modelled(5, every(7*ms)), steps(30, ms), func(c *client, at time.Duration) {
		c.seize(0, 0, 1, 2)
		waiters := []*waiter{c.ask(locking), c.ask(locking, Wait(time.Minute)), c.ask(reading)}
		closed := beginAfter(at, func(context.Context) error { return c.Close() })
		c.is(c.Do(c.ending(time.Hour), "x", nil), ErrClosed)
		for _, w := range waiters {
			c.is(w.err(), ErrClosed)
		}
		c.took(at)
		c.ok(closed())
		c.clean()
	})
}

// A Locker of New closes its connections in Close. So Close must first wait for the releases that are under
// way, for as long as a node may take.
func TestCloseWaitsForReleases(t *testing.T) {
	rows(t, modelled(3), map[string]func(c *client){
		"of a round that it ends": func(c *client) {
			c.ask(trying)
			time.Sleep(10 * ms)
		},
		"of a round that was cancelled": func(c *client) { c.is(errOf(trying(c, c.ending(10*ms))), expired) },
		"of an unlock that only a majority has confirmed": func(c *client) {
			k := c.hold()
			c.set(takes(0, 0), 0, 1)
			c.unlock(k)
		},
	}, func(c *client, before func(*client)) {
		c.set(takes(20*ms, 20*ms))
		before(c)
		c.start()
		c.ok(c.Close())
		c.took(40 * ms)
		c.empty()
	})
}

// Close takes at most two node timeouts, whatever the nodes do.
func TestCloseIsBounded(t *testing.T) {
	slow := func(w *weather) { w.timeout, w.there = time.Hour, time.Minute }
	for _, which := range [][]int{{4}, nil} {
		rows(t, modelled(5, WithNodeTimeout(100*ms)), map[string]strike{"hung": hung, "slow": slow, "dead": dead}, func(c *client, s strike) {
			c.must(c.TryLock(background, "y"))
			k := c.hold()
			c.set(s, which...)
			c.ok(c.Close())
			c.within(0, 200*ms)
			c.ended(k, ErrClosed)
			c.same("releases", c.count(node.Release), 10)
		})
	}
}

// Close meets another call at one moment. Either may be first, so each race is run many times.
func TestCloseRaces(t *testing.T) {
	for name, race := range map[string]func(c *client){
		"with a win": func(c *client) {
			w := c.ask(trying)
			time.Sleep(4 * ms)
			c.ok(c.Close())
			if w.err() == nil {
				c.ended(w.k, ErrClosed)
			}
		},
		"with a win that the caller takes late": func(c *client) {
			c.set(takes(0, 0))
			c.set(stalls(10*ms), 2)
			time.AfterFunc(5*ms, func() { _ = c.Close() })
			k, err := trying(c, background)
			c.is(err, ErrClosed)
			c.that(k == nil, "there is a lock")
		},
		"with Unlock": func(c *client) {
			k, result := c.get(trying), make(chan error)
			go func() { result <- k.Unlock(background) }()
			c.ok(c.Close())
			if err := <-result; err != nil {
				c.is(err, ErrReleased, ErrClosed)
			}
		},
	} {
		for range 150 {
			modelled(3).run(t, name, func(c *client) {
				race(c)
				c.clean()
			})
		}
	}
}

// When Close returns, the waiters of a Locker that has its own nodes have left the queues.
func TestCloseOfALockerWithItsNodes(t *testing.T) {
	rows(t, scripted(3), map[string]way{"Lock": locking, "Fair": fairly}, func(holder *client, take way) {
		k, c := holder.hold(), holder.plain()
		w := c.ask(take)
		time.Sleep(500 * ms)
		c.same("places in the queues", c.queued(), 3)
		c.ok(c.Close())
		c.is(w.err(), ErrClosed)
		c.same("places in the queues", c.queued(), 0)
		c.done(k)
	})
}
