package redlock_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// A node that restarted does not grant until it is settled above the tokens of the others. If too few of
// them can be asked, it is settled all the same, and the event has an error.
func TestSettle(t *testing.T) {
	settled := func(c *client, floor uint64) {
		c.Helper()
		c.same("events", c.events(NodeSettled), []event{{Event: Event{Kind: NodeSettled, Node: "node1:6379", Token: floor}}})
		_, got := c.masters[0].tokens()
		c.same("floor", got, floor)
	}
	modelled(3).run(t, "found by an acquire", func(c *client) {
		c.masters[0].outrun(time.Hour)
		first := c.hold()
		c.done(first)
		c.masters[0].wipe(sec, true)
		time.Sleep(1100 * ms)
		c.must(c.TryLock(background, "y"))
		time.Sleep(100 * ms)
		c.same("nodes that have granted", len(c.left()), 2)
		settled(c, first.Token())
		c.set(dead, 2) // one node that was away is left, and one that was not
		c.rises(first, c.get(trying))
	})
	// A lock was on nodes 1 to 3. Node 1 has forgotten it. While 2 and 3 are away, node 1 could vote with
	// the other two. It has to wait for one of the two first.
	modelled(5).run(t, "others away for a while", func(c *client) {
		c.masters[1].outrun(30 * sec)
		floor := c.masters[2].outrun(30*sec) - 1
		c.masters[0].wipe(sec, true)
		time.Sleep(1100 * ms)
		c.set(dead, 1, 2)
		later(600*ms, func() {
			c.same("events", c.events(NodeSettled), "[]")
			c.set(well, 2)
		})
		k := c.get(trying) // finds that the node has to catch up, and waits for it
		settled(c, floor)
		c.that(k.Token() > floor, "token %d after %d", k.Token(), floor)
	})
	modelled(3).run(t, "too few others", func(c *client) {
		c.masters[2].wall = time.Minute // the clock of any node that answers counts
		for _, m := range c.masters {
			m.wipe(sec, true)
		}
		c.at(1100 * ms)
		ahead := time.Until(time.UnixMicro(int64(c.get(locking).Token())))
		c.within(0, 3*sec)
		c.that(ahead > 55*sec, "the token is %v ahead", ahead)
		c.that(slices.ContainsFunc(c.events(NodeSettled), func(e event) bool { return e.Err != nil }), "no word of it: %v", c.events())
	})
}

// A node that restarted gets the lock back when its quarantine is over, even if nobody acquires anything.
func TestRestartedNodeIsRepaired(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.hold()
		c.masters[1].wipe(ttl, true)
		c.at(ttl - 30*ms)
		c.same("nodes in the quarantine", c.have(k.Value()), "[0 2]")
		c.at(2 * ttl)
		c.same("nodes after it", c.have(k.Value()), "[0 1 2]")
		told := c.events(NodeSettled)
		c.that(len(told) == 1 && told[0].Node == "node2:6379" && told[0].Err == nil, "events %v", told)
		counter, _ := c.masters[1].tokens()
		c.same("counter", counter, k.Token())
		c.done(k)
	})
}

// All nodes are new. All clients make one try and end, like cron jobs. One of them starts the quarantine.
// The first that comes a MaxTTL and a second later gets the lock, also if it does not hear at once of all
// nodes that have to catch up.
func TestOneTryEndsAQuarantine(t *testing.T) {
	each(t, setup{n: 3, scripts: true, blank: true}, []string{"well", "one is away", "one comes late, one is slow"}, func(f *client, how string) {
		const maxTTL = 1500 * ms
		try := func() error {
			c := f.plain(WithTTL(maxTTL), WithMinQuarantine(maxTTL), WithNodeTimeout(nodeTimeout))
			defer c.Close()
			return c.TryDo(background, "x", func(context.Context, *Lock) error { return nil })
		}
		if f.distance(0); how != "well" {
			f.embedded.Node(1).Cut()
		}
		f.is(try(), ErrNoQuorum)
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
		c.is(c.Bootstrap(background), ErrNoQuorum)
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
