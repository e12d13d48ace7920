package redlock_test

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

func newNodes(n int) setup { return setup{n: n, scripts: true, blank: true} }

func TestTheQuarantineOfNewNodesBeginsWithAnOpenLocker(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 3} {
		rows(t, newNodes(n), exclusiveJobTries, func(c *client, try jobTry) {
			hosts := []*client{c.plain(), c.plain()}
			c.at(ttl + 2*sec)
			c.same("runs", countRuns(hosts, try, redlock.MinHold(time.Minute)), 1)
		})
	}
	newNodes(1).run(t, "the rest is waited out", func(c *client) {
		host := c.plain()
		c.at(6500 * ms)
		host.get(locking)
		c.within(ttl+sec, ttl+2*sec) // The head start begins with the first periodic check.
	})
	newNodes(3).run(t, "Bootstrap still chooses the MaxTTL", func(c *client) {
		host := c.plain()
		c.at(time.Minute)
		c.ok(c.plain(redlock.WithMaxTTL(time.Hour)).Bootstrap(background))
		host.get(trying)
		c.at(time.Minute + 2*sec)
		c.same("MaxTTL", host.MaxTTL(), time.Hour)
	})
}

// The node is not watched while it has an epoch, so the flush falls between two checks that both find it new.
func TestAHeadStartDoesNotOutlastALossOfData(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	losses := map[string]func(c *client){
		"flush":         func(c *client) { c.embedded.Node(0).Client().FlushAll(background) },
		"restart":       func(c *client) { c.ok(c.embedded.Node(0).RestartEmpty()) },
		"deleted epoch": func(c *client) { c.embedded.Node(0).Client().Del(background, "redlock:epoch", "x") },
	}
	rows(t, newNodes(1), losses, func(c *client, lose func(*client)) {
		watcher := c.plain()
		c.at(time.Minute + 100*ms)
		holder := c.plain()
		c.ok(holder.Bootstrap(background))
		holder.get(trying, redlock.Lease(ttl))
		lose(c)
		c.start()
		watcher.get(locking)
		c.within(ttl, ttl+2*sec)
	})
	newNodes(1).run(t, "nor a time in which nobody watches", func(c *client) {
		c.plain()
		c.at(time.Minute)
		c.embedded.Node(0).Cut()
		c.at(time.Minute + 5*sec)
		c.embedded.Node(0).Mend()
		c.is(c.plain().err(trying), redlock.ErrNoQuorum, node.ErrQuarantine)
	})
}

func warnsOfClocks(hosts ...*client) bool {
	hasError := func(e redlock.Event) bool { return e.Err != nil }
	return slices.ContainsFunc(hosts, func(c *client) bool { return slices.ContainsFunc(c.events(redlock.NodeSettled), hasError) })
}

func TestOnlyALossOfDataRaisesTheAlertOnClocks(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, n := range []int{3, 5} {
		newNodes(n).run(t, "first run, then a loss of everything", func(c *client) {
			first := c.plain()
			waits := first.ask(locking)
			c.at(5 * sec)
			second := c.plain()
			c.at(ttl + 2*sec)
			c.unlock(waits.lock())
			c.that(!warnsOfClocks(first, second), "the first run has raised the alert")
			c.same("nodes that were down", first.events(redlock.NodeDown), "[]")
			for _, n := range c.embedded.Nodes() {
				c.ok(n.RestartEmpty())
			}
			first.get(locking)
			c.that(warnsOfClocks(first, second), "the loss has raised no alert")
		})
	}
	scripted(3).run(t, "a majority was emptied before the Locker was made", func(c *client) {
		c.ok(c.embedded.Node(0).RestartEmpty())
		c.ok(c.embedded.Node(1).RestartEmpty())
		host := c.plain()
		host.get(locking)
		c.at(ttl + 3*sec)
		c.that(warnsOfClocks(append(c.clients, host)...), "no alert")
	})
	newNodes(3).run(t, "a node has counters but no epoch", func(c *client) {
		for _, n := range c.embedded.Nodes() {
			c.ok(n.Client().Do(background, "ZADD", "redlock:tokens", 7, 1).Err())
		}
		host := c.plain()
		host.get(locking)
		c.at(ttl + 3*sec)
		c.that(warnsOfClocks(append(c.clients, host)...), "no alert")
	})
}
