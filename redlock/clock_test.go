package redlock_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// The machine is suspended for longer than its lock lives. Go's clock has stood still, and another client
// may have had the lock. The first look must say so, and nothing is renewed.
func TestSuspended(t *testing.T) {
	for _, opt := range []LockOption{nil, Lease(ttl)} {
		rows(t, modelled(3), firstLooks, func(c *client, look func(*client, *Lock)) {
			k := c.get(trying, opt)
			time.Sleep(sec)
			c.suspend(ttl)
			look(c, k)
			c.ended(k, ErrLost)
			c.clean()
			c.same("extensions", c.count(node.Extend), 0)
		})
		rows(t, modelled(3), map[string]func(c *client, ctx context.Context){
			"the ctx of Do": func(c *client, ctx context.Context) { c.is(ctx.Err(), canceled) },
			"who waits for it learns it within a heartbeat": func(c *client, ctx context.Context) {
				<-ctx.Done()
				c.within(0, heartbeat)
			},
		}, func(c *client, look func(*client, context.Context)) {
			c.is(c.Do(background, "x", func(ctx context.Context, _ *Lock) error {
				time.Sleep(sec)
				c.suspend(time.Hour)
				c.start()
				look(c, ctx)
				return nil
			}, opt), ErrLost)
			c.same("extensions", c.count(node.Extend), 0)
		})
	}
	modelled(3).run(t, "noticed late", func(c *client) {
		k := c.get(trying, Lease(ttl))
		c.at(5*sec + 10*ms)
		c.suspend(ttl)
		time.Sleep(sec)
		c.ended(k, ErrLost)
		c.suspend(time.Hour)
		c.until(k, 5*sec+4*ms) // when it was last seen held
	})
	modelled(3).run(t, "in the acquire", func(c *client) {
		later(3*ms, func() { c.suspend(ttl) })
		c.is(c.err(trying), ErrNoQuorum)
		c.clean()
	})
}

// A shorter suspension takes its time from the lock.
func TestSuspendedForLess(t *testing.T) {
	modelled(3).run(t, "a Lease", func(c *client) {
		k := c.get(trying, Lease(ttl))
		c.at(sec)
		c.suspend(5 * sec)
		c.until(k, valid-5*sec)
		c.at(valid - 5*sec - 1)
		c.ok(k.Err())
		<-k.Context().Done()
		c.took(valid - 5*sec)
	})
	modelled(3).run(t, "in the acquire", func(c *client) {
		later(3*ms, func() { c.suspend(9 * sec) })
		k := c.get(trying, Lease(ttl))
		<-k.Context().Done()
		c.says(k.Reason(), "suspended")
	})
	// A lock that renews itself does so in time: also if the next renewal would have been too late, and
	// after a long extension.
	each(t, modelled(3, WithMaxTTL(10*ttl)), []time.Duration{5 * sec, 7 * sec, 9 * ttl}, func(c *client, d time.Duration) {
		k := c.get(trying)
		if d > ttl {
			c.ok(k.ExtendFor(background, 10*ttl))
		}
		time.Sleep(sec)
		c.suspend(d)
		time.Sleep(time.Minute)
		c.done(k)
	})
}

// Renewals that became due in a suspension do not go out at once.
func TestRenewalsAfterSleep(t *testing.T) {
	modelled(1, unobserved).run(t, "a hundred at a time", func(c *client) {
		other := c.client().get(trying, Lease(4*sec))
		c.holdMany(250)
		c.suspend(4 * sec)
		time.Sleep(sec)
		bursts := make(map[int64]int)
		for _, at := range c.renewals() {
			bursts[at.Milliseconds()]++
		}
		c.same("renewals at a time", slices.Sorted(maps.Values(bursts)), "[50 100 100]")
		c.ok(other.Err()) // that client has a clock of its own
	})
	modelled(1, unobserved).run(t, "a short lock is not put behind long ones that can wait", func(c *client) {
		c.set(takes(0, 0))
		c.holdMany(5000)
		time.Sleep(3200 * ms)
		k := c.get(trying, TTL(600*ms))
		c.suspend(150 * ms)
		time.Sleep(2 * sec)
		c.ok(k.Reason())
	})
	modelled(1, unobserved).run(t, "a suspension from before the locks delays none", func(c *client) {
		c.set(takes(0, 0))
		c.suspend(sec)
		time.Sleep(time.Hour)
		c.holdMany(5000, TTL(600*ms))
		time.Sleep(700 * ms)
		c.that(!slices.ContainsFunc(c.kept, func(k *Lock) bool { return k.Err() != nil }), "locks were lost")
	})
}
