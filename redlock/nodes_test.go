package redlock_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// If too few other nodes can be read, a restarted node still finishes its catch-up, and NodeSettled carries an error.
func TestCatchUpWithTooFewPeers(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.models[2].clockOffset = time.Minute // The clock of any node that answers counts.
		for _, m := range c.models {
			m.wipeAndQuarantine(sec, dropCounters)
		}
		c.sleepUntil(1100 * ms)
		ahead := time.Until(time.UnixMicro(int64(c.mustAcquire(blockingLock).Token())))
		c.assertElapsedBetween(0, 3*sec)
		c.assertTrue(ahead > 55*sec, "the token is %v ahead", ahead)
		c.assertTrue(slices.ContainsFunc(c.events(redlock.NodeSettled), func(e redlock.Event) bool { return e.Err != nil }), "no NodeSettled event has an error: %v", c.events())
	})
}

// All nodes are new, and each client calls TryDo once and exits, like a cron job. The first client starts the quarantine. A client that runs a MaxTTL and a second later gets the lock, even if it does not immediately hear from all nodes that need a catch-up.
func TestSingleTryDoSucceedsAfterQuarantine(t *testing.T) {
	forEachValue(t, freshNodes(3), []string{"healthy", "one is partitioned", "one comes late, one is slow"}, func(f *client, variant string) {
		const maxTTL = 1500 * ms
		try := func() error {
			c := f.newDirectClient(redlock.WithTTL(maxTTL), redlock.WithMinQuarantine(maxTTL), redlock.WithNodeTimeout(nodeTimeout))
			defer c.Close()
			return c.TryDo(background, "x", doNothing)
		}
		f.setServerLatency(0)
		if variant != "healthy" {
			f.embedded.Node(1).Cut()
		}
		f.assertErrorIs(try(), redlock.ErrNoQuorum)
		time.Sleep(maxTTL + sec)
		if variant == "one comes late, one is slow" {
			f.embedded.Node(1).Mend()
			f.embedded.Node(2).Delay(20 * ms)
		}
		f.assertNoError(try())
	})
}

// A call that waits for nodes in quarantine asks them seldom, although they report free slots. It gets
// the lock when they vote.
func TestWaiterSendsFewRequestsDuringQuarantine(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]acquireFunc{"lock": blockingLock, "permit": acquirePermit(2)}, func(c *client, acquire acquireFunc) {
		for _, n := range c.embedded.Nodes() {
			n.Client().FlushAll(background)
		}
		lock := c.mustAcquire(acquire)
		c.assertElapsedBetween(defaultTTL, defaultTTL+sec)
		c.assertTrue(c.totalRequests() < 3*400, "%d requests", c.totalRequests())
		c.unlockAndAssertClean(lock)
	})
}

// A Bootstrap that reached only some of the nodes may be repeated, but not when another node can have voted
// or has lost its data since.
func TestPartialBootstrapCanBeRetried(t *testing.T) {
	forEachCase(t, freshNodes(3), map[string]func(c *client){
		"soon":                  nil,
		"after half a MaxTTL":   func(*client) { time.Sleep(defaultTTL / 2) },
		"after a node was lost": func(c *client) { c.assertNoError(c.embedded.Node(2).RestartEmpty()) },
	}, func(c *client, invalidate func(*client)) {
		c.setLinks(dropOp(node.Vouch, lostRequest), node2)
		c.assertErrorIs(c.Bootstrap(background), redlock.ErrNoQuorum)
		c.setLinks(healthy)
		if invalidate != nil {
			invalidate(c)
			c.assertNoError(errOf(c.Inspect(background, "x"))) // This discards the broken connection to a restarted node.
			c.assertConfigError(c.Bootstrap(background))
			return
		}
		c.assertNoError(c.Bootstrap(background))
		c.assertNoError(c.Bootstrap(background))
		c.unlockAndAssertClean(c.mustAcquire(tryLock))
	})
}

// Inspect shows the holder of each permit in one round trip, and ForceUnlock deletes all permits.
func TestInspectPermits(t *testing.T) {
	modelNodes(3, redlock.WithKeyPrefix("p/")).run(t, func(c *client) {
		holders := func(permits int) (metas []string) {
			c.resetStopwatch()
			states, err := c.Semaphore("x", permits).Inspect(background)
			c.assertNoError(err)
			c.assertElapsedBetween(0, 7*ms)
			for _, state := range states {
				if state.Held {
					metas = append(metas, state.Meta)
				}
				slot, err := c.Inspect(background, state.Name)
				c.assertTrue(err == nil && slot.Value == state.Value, "%s: %+v, %v", state.Name, slot, err)
			}
			return slices.Sorted(slices.Values(metas))
		}
		s := c.Semaphore("x", 3)
		a, b := c.mustAcquire(tryAcquirePermit(3), redlock.Meta("a")), c.mustAcquire(tryAcquirePermit(3), redlock.Meta("b"))
		c.assertEqual("holders of 3 and of 100", []any{holders(3), holders(100)}, "[[a b] [a b]]")
		c.assertNoError(s.ForceUnlock(background))
		c.assertEqual("holders", holders(3), "[]")
		c.assertErrorIs(a.Unlock(background), redlock.ErrLost)
		c.assertErrorIs(b.Unlock(background), redlock.ErrLost)
		c.setLinks(refuseConnections, node0, node1)
		c.assertErrorIs(errOf(s.Inspect(background)), redlock.ErrNoQuorum)
		c.assertErrorIs(s.ForceUnlock(background), redlock.ErrNoQuorum)
	})
}

// WithRevocation verifies all locks when its subscriptions come back. It paces the requests so that the nodes can reply in time, and unsubscribes when no lock is left.
func TestRevocationOfManyLocks(t *testing.T) {
	embeddedNodes(1, redlock.WithRevocation()).run(t, func(c *client) {
		c.mustLockMany(512, redlock.Lease(defaultTTL))
		before := c.broadcastCount(node.Extend)
		c.resetStopwatch()
		c.links[0].reportSubscribed(false)
		c.links[0].reportSubscribed(true)
		c.sleepUntil(1)
		// The sizes of the bundles vary, because the timer fires while the locks are still being scheduled.
		early := c.broadcastCount(node.Extend) - before
		c.assertTrue(early >= 256 && early < 512, "%d renewals before the first answer", early)
		c.sleepUntil(100 * ms)
		c.assertEqual("renewals", c.broadcastCount(node.Extend)-before, 512)
		time.Sleep(defaultTTL + 5*sec)
		c.assertSubscriptions(0)
	})
}

// After Close, the calls that need every node say so, and do not blame the nodes.
func TestFleetCallsOfAClosedLocker(t *testing.T) {
	for name, option := range map[string]redlock.Option{"with the guard": nil, "without": redlock.WithoutRestartGuard()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locker, err := redlock.New(redlocktest.New(t, 1, redlocktest.Piped()).Clients(), option)
				if err != nil {
					t.Fatal(err)
				}
				_ = locker.Close()
				for range 20 { // A select that could take either way does so at random.
					if _, err := locker.SetMaxTTL(background, time.Minute); err != redlock.ErrClosed {
						t.Fatalf("SetMaxTTL: %v", err)
					}
					if err := locker.Bootstrap(background); err != redlock.ErrClosed {
						t.Fatalf("Bootstrap: %v", err)
					}
				}
			})
		})
	}
}
