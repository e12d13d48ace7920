package redlock_test

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// freshNodes is like embeddedNodes, but skips Bootstrap, so the nodes start in quarantine.
func freshNodes(n int) fleetConfig {
	return fleetConfig{nodeCount: n, embedded: true, skipBootstrap: true}
}

// An idle Locker watches new nodes, and that time counts toward their first quarantine (the head start).
func TestTheQuarantineOfNewNodesBeginsWithAnOpenLocker(t *testing.T) {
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

// The node is not watched while it has an epoch, so the flush falls between two checks that both find it new.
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
	return slices.ContainsFunc(hosts, func(c *client) bool { return slices.ContainsFunc(c.events(redlock.NodeSettled), hasError) })
}

// NodeSettled carries an error if tokens depend on the clocks after a data loss. A fleet's first start must not raise it.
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
