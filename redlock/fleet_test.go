package redlock_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Ready fails when an acquisition would. Its first call starts the quarantine of new nodes, and it tolerates a failed
// minority.
func TestReady(t *testing.T) {
	freshNodes(3).run(t, func(c *client) {
		c.assertErrorIs(c.Ready(background), redlock.ErrNoQuorum, node.ErrQuarantine)
		c.sleepUntil(defaultTTL + sec)
		c.assertNoError(c.Ready(background))
		c.setLinks(dropRequests, node0)
		c.assertNoError(c.Ready(background))
		c.setLinks(refuseConnections, node2)
		c.assertErrorContains(c.Ready(background), "no quorum", "no answer", "connection refused")
		c.assertErrorIs(c.Ready(c.ctxWithTimeout(ms)), context.DeadlineExceeded)
		c.healAndAssertClean()
		c.assertEqual("events of locks", c.events(redlock.AcquireStarted, redlock.AcquireEnded, redlock.ReleaseEnded), "[]")
		c.assertNoError(c.Close())
		c.assertErrorIs(c.Ready(background), redlock.ErrClosed)
	})
}

// An idle Locker watches new nodes, and that time counts toward their first quarantine (the head start).
func TestTheQuarantineOfNewNodesBeginsWithAnOpenLocker(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	for _, n := range []int{1, 3} {
		forEachCase(t, freshNodes(n), exclusiveJobs, func(c *client, try jobFunc) {
			hosts := []*client{c.newDirectClient(), c.newDirectClient()}
			c.sleepUntil(defaultTTL + 2*sec)
			c.assertEqual("runs", countRuns(hosts, try, redlock.MinHold(time.Minute)), 1)
		})
	}
	freshNodes(1).subtest(t, "Lock waits for the remaining quarantine", func(c *client) {
		host := c.newDirectClient()
		c.sleepUntil(6500 * ms)
		host.mustAcquire(blockingLock)
		c.assertElapsedBetween(defaultTTL+sec, defaultTTL+2*sec) // The head start begins with the first periodic check.
	})
	freshNodes(3).subtest(t, "Bootstrap still chooses the MaxTTL", func(c *client) {
		host := c.newDirectClient()
		c.sleepUntil(time.Minute)
		c.assertNoError(c.newDirectClient(redlock.WithMaxTTL(time.Hour)).Bootstrap(background))
		host.mustAcquire(tryLock)
		c.sleepUntil(time.Minute + 2*sec)
		c.assertEqual("MaxTTL", host.MaxTTL(), time.Hour)
	})
}

// Bootstrap would take any key in a nested namespace for a lock, so an idle Locker must leave an empty server empty.
func TestBootstrapSucceedsWhileALockerInANestedNamespaceIsIdle(t *testing.T) {
	freshNodes(1).run(t, func(c *client) {
		c.assertNoError(c.Close())
		c.newDirectClient(redlock.WithNamespace("shop:"))
		time.Sleep(3500 * ms)
		c.assertNoError(c.newDirectClient().Bootstrap(background))
	})
}

// The time for which a Locker has watched a new node counts toward its quarantine (the head start), but a data loss
// requires a full quarantine. The node is not watched while it has an epoch key, so the loss falls between two checks
// that both find it new.
func TestAHeadStartDoesNotOutlastALossOfData(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	losses := map[string]func(c *client){
		"flush":         func(c *client) { c.embedded.Node(0).Client().FlushAll(background) },
		"restart":       func(c *client) { c.assertNoError(c.embedded.Node(0).RestartEmpty()) },
		"deleted epoch": func(c *client) { c.embedded.Node(0).Client().Del(background, "redlock:epoch", "x") },
	}
	forEachCase(t, freshNodes(1), losses, func(c *client, lose func(*client)) {
		watcher := c.newDirectClient()
		c.sleepUntil(time.Minute + 100*ms)
		holder := c.newDirectClient()
		c.assertNoError(holder.Bootstrap(background))
		holder.mustAcquire(tryLock, redlock.Lease(defaultTTL))
		lose(c)
		c.resetStopwatch()
		watcher.mustAcquire(blockingLock)
		c.assertElapsedBetween(defaultTTL, defaultTTL+2*sec)
	})
	freshNodes(1).subtest(t, "a gap in monitoring also resets it", func(c *client) {
		c.newDirectClient()
		c.sleepUntil(time.Minute)
		c.embedded.Node(0).Cut()
		c.sleepUntil(time.Minute + 5*sec)
		c.embedded.Node(0).Mend()
		c.assertErrorIs(c.newDirectClient().acquireErr(tryLock), redlock.ErrNoQuorum, node.ErrQuarantine)
	})
}

func emittedClockWarning(hosts ...*client) bool {
	hasError := func(e redlock.Event) bool { return e.Err != nil }
	return slices.ContainsFunc(hosts, func(c *client) bool {
		return slices.ContainsFunc(c.events(redlock.NodeSettled), hasError)
	})
}

// NodeSettled carries an error if tokens depend on the clocks after a data loss. A fleet's first start must not raise
// it.
func TestOnlyDataLossRaisesTheClockWarning(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, n := range []int{3, 5} {
		freshNodes(n).subtest(t, "first run, then a loss of everything", func(c *client) {
			first := c.newDirectClient()
			pending := first.startAcquire(blockingLock)
			c.sleepUntil(5 * sec)
			second := c.newDirectClient()
			c.sleepUntil(defaultTTL + 2*sec)
			c.unlock(pending.waitForLock())
			c.assertTrue(!emittedClockWarning(first, second), "the first run has raised the alert")
			c.assertEqual("nodes that were down", first.events(redlock.NodeDown), "[]")
			for _, n := range c.embedded.Nodes() {
				c.assertNoError(n.RestartEmpty())
			}
			first.mustAcquire(blockingLock)
			c.assertTrue(emittedClockWarning(first, second), "the loss has raised no alert")
		})
	}
	embeddedNodes(3).subtest(t, "a majority lost its data before the Locker was made", func(c *client) {
		c.assertNoError(c.embedded.Node(0).RestartEmpty())
		c.assertNoError(c.embedded.Node(1).RestartEmpty())
		host := c.newDirectClient()
		host.mustAcquire(blockingLock)
		c.sleepUntil(defaultTTL + 3*sec)
		c.assertTrue(emittedClockWarning(append(c.clients, host)...), "no alert")
	})
	freshNodes(3).subtest(t, "a node has counters but no epoch", func(c *client) {
		for _, n := range c.embedded.Nodes() {
			c.assertNoError(n.Client().Do(background, "ZADD", "redlock:tokens", 7, 1).Err())
		}
		host := c.newDirectClient()
		host.mustAcquire(blockingLock)
		c.sleepUntil(defaultTTL + 3*sec)
		c.assertTrue(emittedClockWarning(append(c.clients, host)...), "no alert")
	})
}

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
		c.assertTrue(slices.ContainsFunc(c.events(redlock.NodeSettled), func(e redlock.Event) bool {
			return e.Err != nil
		}), "no NodeSettled event has an error: %v", c.events())
	})
}

// All nodes are new, and each client calls TryDo once and exits, like a cron job. The first client starts the
// quarantine. A client that runs a MaxTTL and a second later gets the lock, even if it does not immediately hear from
// all nodes that need a catch-up.
func TestSingleTryDoSucceedsAfterQuarantine(t *testing.T) {
	forEachValue(t, freshNodes(3), []string{
		"healthy",
		"one is partitioned",
		"one comes late, one is slow",
	}, func(f *client, variant string) {
		const maxTTL = 1500 * ms
		f.assertNoError(f.Close()) // An open Locker would apply its own minimum quarantine.
		try := func() error {
			c := f.newDirectClient(redlock.WithTTL(maxTTL), redlock.WithMinQuarantine(maxTTL),
				redlock.WithNodeTimeout(nodeTimeout))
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

// A waiter sends few requests to quarantined nodes, although they report free slots. It acquires the lock when the
// quarantine ends.
func TestWaiterSendsFewRequestsDuringQuarantine(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]acquireFunc{
		"lock":   blockingLock,
		"permit": acquirePermit(2),
	}, func(c *client, acquire acquireFunc) {
		for _, n := range c.embedded.Nodes() {
			n.Client().FlushAll(background)
		}
		lock := c.mustAcquire(acquire)
		c.assertElapsedBetween(defaultTTL, defaultTTL+sec)
		c.assertTrue(c.totalRequests() < 3*400, "%d requests", c.totalRequests())
		c.unlockAndAssertClean(lock)
	})
}

// A Bootstrap that reached only some of the nodes may be repeated, but not when another node can have voted or has lost
// its data since. Vouch is the request with which Bootstrap lets a node skip its quarantine.
func TestPartialBootstrapCanBeRetried(t *testing.T) {
	forEachCase(t, freshNodes(3), map[string]func(c *client){
		"soon":                  nil,
		"after half a MaxTTL":   func(*client) { time.Sleep(defaultTTL / 2) },
		"after a node was lost": func(c *client) { c.assertNoError(c.embedded.Node(2).RestartEmpty()) },
	}, func(c *client, invalidate func(*client)) {
		c.setLinks(dropOp(protocol.OpVouch, lostRequest), node2)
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

// After Close, SetMaxTTL and Bootstrap return ErrClosed rather than errors of the nodes.
func TestFleetCallsOfAClosedLocker(t *testing.T) {
	for name, option := range map[string]redlock.Option{"with the guard": nil, "without": redlock.WithoutRestartGuard()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locker, err := redlock.New(redlocktest.New(t, 1, redlocktest.Piped()).Clients(), option)
				if err != nil {
					t.Fatal(err)
				}
				_ = locker.Close()
				for range 20 { // Repeat, because select chooses randomly among ready cases.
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

// A refused client with the restart guard leaves an epoch key behind, and its error recommends best effort. Following
// that advice must not cause a NodeGuardBypassed warning.
func TestBestEffortBypassesOnlyAGuardThatHasVoted(t *testing.T) {
	for name, row := range map[string]struct {
		nodes    fleetConfig
		option   redlock.Option
		warnings int
	}{
		"guard on":               {embeddedNodes(1), redlock.WithTTL(defaultTTL), 0},
		"best effort, voted":     {embeddedNodes(1), redlock.WithBestEffort(), 1},
		"best effort, left over": {freshNodes(1), redlock.WithBestEffort(), 0},
		"guard off, left over":   {freshNodes(1), redlock.WithoutRestartGuard(), 1},
	} {
		row.nodes.subtest(t, name, func(f *client) {
			_ = f.acquireErr(tryLock) // Only the epoch matters.
			c := f.newDirectClient(row.option)
			time.Sleep(100 * ms)
			c.assertEqual("warnings", len(c.events(redlock.NodeGuardBypassed)), row.warnings)
		})
	}
}

// If a node grants a TTL above the MaxTTL that its client knows, the MaxTTL may have been raised. The
// client asks immediately, without waiting for its next periodic check.
func TestGrantOfALongerTTLRaisesTheKnownMaxTTL(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.unlockAndAssertClean(c.mustTryLockAndSleep())
		first := c.links[0].redis
		c.assertNoError(errOf(c.newDirectClient().SetMaxTTL(background, 2*defaultTTL)))
		c.assertEqual("MaxTTL before the grant", first.MaxTTL(), defaultTTL)

		replies := make(chan protocol.Reply, 1)
		request := protocol.Request{Op: protocol.OpAcquire, Key: "x", Value: foreignValue, TTL: 2 * defaultTTL, Token: 1}
		first.Send(request, func(reply protocol.Reply) { replies <- reply })
		c.assertEqual("vote", (<-replies).Vote, quorum.Granted)
		time.Sleep(10 * ms) // This is enough to send the script and get its reply.
		c.assertEqual("MaxTTL after the grant", first.MaxTTL(), 2*defaultTTL)
	})
}
