package redlock_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// If too few of the others can be asked, a node that restarted is settled all the same, and the Event has an error.
func TestSettleWithTooFewOthers(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.masters[2].wall = time.Minute // the clock of any node that answers counts
		for _, m := range c.masters {
			m.wipe(sec, true)
		}
		c.at(1100 * ms)
		ahead := time.Until(time.UnixMicro(int64(c.get(locking).Token())))
		c.within(0, 3*sec)
		c.that(ahead > 55*sec, "the token is %v ahead", ahead)
		c.that(slices.ContainsFunc(c.events(redlock.NodeSettled), func(e redlock.Event) bool { return e.Err != nil }), "no word of it: %v", c.events())
	})
}

// All nodes are new. All clients make one try and end, like cron jobs. One of them starts the quarantine.
// The first that comes a MaxTTL and a second later gets the lock, also if it does not hear at once of all
// nodes that have to catch up.
func TestOneTryEndsAQuarantine(t *testing.T) {
	each(t, setup{n: 3, scripts: true, blank: true}, []string{"well", "one is away", "one comes late, one is slow"}, func(f *client, how string) {
		const maxTTL = 1500 * ms
		try := func() error {
			c := f.plain(redlock.WithTTL(maxTTL), redlock.WithMinQuarantine(maxTTL), redlock.WithNodeTimeout(nodeTimeout))
			defer c.Close()
			return c.TryDo(background, "x", func(context.Context, *redlock.Lock) error { return nil })
		}
		if f.distance(0); how != "well" {
			f.embedded.Node(1).Cut()
		}
		f.is(try(), redlock.ErrNoQuorum)
		time.Sleep(maxTTL + sec)
		if how == "one comes late, one is slow" {
			f.embedded.Node(1).Mend()
			f.embedded.Node(2).Delay(20 * ms)
		}
		f.ok(try())
	})
}

// A call that waits for nodes in quarantine asks them seldom, although they report free slots. It gets
// the lock when they vote.
func TestQuarantineIsWaitedOutQuietly(t *testing.T) {
	rows(t, scripted(3), map[string]way{"lock": locking, "permit": acquiring(2)}, func(c *client, take way) {
		for _, n := range c.embedded.Nodes() {
			n.Client().FlushAll(background)
		}
		k := c.get(take)
		c.within(ttl, ttl+sec)
		c.that(c.total() < 3*400, "%d requests", c.total())
		c.done(k)
	})
}

// A Bootstrap that reached only some of the nodes may be repeated, but not when another node can have voted
// or has lost its data since.
func TestBootstrapGoesOn(t *testing.T) {
	rows(t, setup{n: 3, scripts: true, blank: true}, map[string]func(c *client){
		"soon":                  nil,
		"after half a MaxTTL":   func(*client) { time.Sleep(ttl / 2) },
		"after a node was lost": func(c *client) { c.ok(c.embedded.Node(2).RestartEmpty()) },
	}, func(c *client, spoil func(*client)) {
		c.set(loses(node.Vouch, lostRequest), 2)
		c.is(c.Bootstrap(background), redlock.ErrNoQuorum)
		c.set(well)
		if spoil != nil {
			spoil(c)
			c.ok(errOf(c.Inspect(background, "x"))) // finds the connection to a node that restarted broken
			c.refused(c.Bootstrap(background))
			return
		}
		c.ok(c.Bootstrap(background))
		c.ok(c.Bootstrap(background))
		c.done(c.get(trying))
	})
}

// Inspect shows the holder of each permit in one round trip, and ForceUnlock deletes all permits.
func TestInspectPermits(t *testing.T) {
	modelled(3, redlock.WithKeyPrefix("p/")).play(t, func(c *client) {
		holders := func(permits int) (metas []string) {
			c.start()
			states, err := c.Semaphore("x", permits).Inspect(background)
			c.ok(err)
			c.within(0, 7*ms)
			for _, state := range states {
				if state.Held {
					metas = append(metas, state.Meta)
				}
				slot, err := c.Inspect(background, state.Name)
				c.that(err == nil && slot.Value == state.Value, "%s: %+v, %v", state.Name, slot, err)
			}
			return slices.Sorted(slices.Values(metas))
		}
		s := c.Semaphore("x", 3)
		a, b := c.get(tryAcquiring(3), redlock.Meta("a")), c.get(tryAcquiring(3), redlock.Meta("b"))
		c.same("holders of 3 and of 100", []any{holders(3), holders(100)}, "[[a b] [a b]]")
		c.ok(s.ForceUnlock(background))
		c.same("holders", holders(3), "[]")
		c.is(a.Unlock(background), redlock.ErrLost)
		c.is(b.Unlock(background), redlock.ErrLost)
		c.set(dead, 0, 1)
		c.is(errOf(s.Inspect(background)), redlock.ErrNoQuorum)
		c.is(s.ForceUnlock(background), redlock.ErrNoQuorum)
	})
}

// WithRevocation asks about all locks when the subscriptions are up: not about all at the same time, or
// the nodes could not answer in time. It listens for as long as there are locks.
func TestRevocationOfManyLocks(t *testing.T) {
	scripted(1, redlock.WithRevocation()).play(t, func(c *client) {
		c.holdMany(512, redlock.Lease(ttl))
		before := c.asked(node.Extend)
		c.start()
		c.links[0].up(false)
		c.links[0].up(true)
		c.at(1)
		// The sizes of the bundles vary, because the timer fires while the locks are still being scheduled.
		early := c.asked(node.Extend) - before
		c.that(early >= 256 && early < 512, "%d renewals before the first answer", early)
		c.at(100 * ms)
		c.same("renewals", c.asked(node.Extend)-before, 512)
		time.Sleep(ttl + 5*sec)
		c.listens(0)
	})
}

// After Close, the calls that need every node say so, and do not blame the nodes.
func TestFleetCallsOfAClosedLocker(t *testing.T) {
	for name, option := range map[string]redlock.Option{"with the guard": nil, "without": redlock.WithoutRestartGuard()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, err := redlock.New(redlocktest.New(t, 1, redlocktest.Piped()).Clients(), option)
				if err != nil {
					t.Fatal(err)
				}
				_ = l.Close()
				for range 20 { // A select that could take either way does so at random.
					if _, err := l.SetMaxTTL(background, time.Minute); err != redlock.ErrClosed {
						t.Fatalf("SetMaxTTL: %v", err)
					}
					if err := l.Bootstrap(background); err != redlock.ErrClosed {
						t.Fatalf("Bootstrap: %v", err)
					}
				}
			})
		})
	}
}
