package redlock_test

import (
	"slices"
	"testing"
	"time"

	. "github.com/quorumlock/redlock/redlock"
)

// Inspect says who holds a name, how long a majority will have it, and what each node says.
func TestInspect(t *testing.T) {
	modelled(5).run(t, "a lock", func(c *client) {
		k, left := c.hold(Meta("host-1: job:7")), ttl-26*ms // acquire and inspect take the same time to arrive
		want := State{Name: "x", Held: true, Value: k.Value(), Meta: "host-1: job:7", Left: left}
		for _, n := range c.links {
			want.Nodes = append(want.Nodes, NodeState{Node: n.Addr(), Value: k.Value(), Left: left})
		}
		s, err := c.Inspect(background, "x")
		c.ok(err)
		c.took(10 * ms) // it waits for all nodes
		c.same("State", s, want)
	})
	type row struct {
		values string // on each node
		lives  []time.Duration
		holder string
		left   time.Duration
	}
	rows(t, modelled(5), map[string]row{
		"free":                   {"", nil, "", 0},
		"split":                  {"ababc", []time.Duration{1, 2, 3, 4, 1}, "", 0},
		"by a majority":          {"aaba", []time.Duration{9, 3, 1, 5}, "a", 3*sec - 2*ms},     // it ends when the first expires
		"by all, with many ends": {"aaaaa", []time.Duration{5, 1, 4, 2, 3}, "a", 3*sec - 5*ms}, // two are left after the third
		"for ever":               {"aaaa", []time.Duration{0, 0, 0, 1}, "a", -1},
	}, func(c *client, r row) {
		for i, d := range r.lives {
			c.servers[i].put("x", r.values[i:i+1], d*sec)
		}
		s, err := c.Inspect(background, "x")
		c.ok(err)
		c.same("State", []any{s.Held, s.Value, s.Meta, s.Left, len(s.Nodes)}, []any{r.holder != "", r.holder, "", r.left, 5})
		for i, d := range r.lives {
			c.that(s.Nodes[i].Value == r.values[i:i+1] && s.Nodes[i].Left < 0 == (d == 0), "node %d: %+v", i, s.Nodes[i])
		}
	})
}

// If too few nodes answer, the error is ErrNoQuorum, and the answers are returned too.
func TestInspectWithoutQuorum(t *testing.T) {
	modelled(5).play(t, func(c *client) {
		c.seize(time.Minute)
		c.set(dead, 1)
		s, err := c.Inspect(background, "x")
		c.that(s.Held && err == nil, "held %t, error %v", s.Held, err)
		c.is(s.Nodes[1].Err, errDown)
		c.set(hung, 3, 4)
		c.start()
		s, err = c.Inspect(background, "x")
		c.is(err, ErrNoQuorum, errDown, errSilence)
		c.took(nodeTimeout)
		c.same("Held, and a node", []any{s.Held, s.Nodes[0].Value, s.Nodes[0].Left}, []any{false, stranger, time.Minute - 11*ms})
		c.blames(s.Nodes[3].Err, 3)
		c.is(errOf(c.Inspect(c.ending(3*ms), "x")), expired, errOwn)
		c.took(nodeTimeout + 3*ms)
	})
}

// ForceUnlock deletes the lock, whoever holds it. The holder learns it from its next extension.
func TestForceUnlock(t *testing.T) {
	modelled(5).run(t, "held", func(c *client) {
		old := c.hold()
		c.seize(time.Minute, 4)
		c.ok(c.ForceUnlock(background, "x"))
		c.same("nodes where it is free", len(c.have("")), 5)
		c.ok(old.Err())
		k := c.get(trying)
		c.is(old.Extend(background), ErrLost)
		time.Sleep(20 * ms)
		c.same("nodes of the next", len(c.have(k.Value())), 5)
		c.ok(c.ForceUnlock(background, "free"))
	})
	rows(t, modelled(5), map[string]strike{"dead": dead, "a key of another type": broken(errDown)}, func(c *client, s strike) {
		c.seize(0)
		c.set(s, 0, 1)
		c.ok(c.ForceUnlock(background, "x"))
		c.same("nodes left", c.have(stranger), "[0 1]")
		c.set(s, 2)
		err := c.ForceUnlock(background, "x")
		c.is(err, ErrNoQuorum, errDown)
		c.blames(err, 0, 1, 2)
	})
}

// Inspect shows the holder of each permit in one round trip, and ForceUnlock deletes all permits.
func TestInspectPermits(t *testing.T) {
	modelled(3, WithKeyPrefix("p/")).play(t, func(c *client) {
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
		a, b := c.get(tryAcquiring(3), Meta("a")), c.get(tryAcquiring(3), Meta("b"))
		c.same("holders of 3 and of 100", []any{holders(3), holders(100)}, "[[a b] [a b]]")
		c.ok(s.ForceUnlock(background))
		c.same("holders", holders(3), "[]")
		c.is(a.Unlock(background), ErrLost)
		c.is(b.Unlock(background), ErrLost)
		c.set(dead, 0, 1)
		c.is(errOf(s.Inspect(background)), ErrNoQuorum)
		c.is(s.ForceUnlock(background), ErrNoQuorum)
	})
}

// WithRevocation tells a holder at once of a ForceUnlock.
func TestRevocation(t *testing.T) {
	each(t, scripted(5, WithRevocation()), []string{"lock", "reader", "downgraded"}, func(c *client, kind string) {
		k := c.get(map[string]way{"lock": trying.with(Lease(ttl)), "reader": tryReading, "downgraded": trying}[kind])
		if kind == "downgraded" {
			c.ok(k.Downgrade(background))
		}
		time.Sleep(100 * ms) // until it listens
		c.ok(c.client().ForceUnlock(background, "x"))
		time.Sleep(20 * ms)
		c.ended(k, ErrLost)
		c.says(k.Reason(), "by force")
		time.Sleep(ttl + 5*sec) // its keys stay until its Until
		c.listens(0)
		c.clean()
	})
}

// That is also so before any node can tell it: it asks them when its subscriptions are up.
func TestRevocationBeforeItListens(t *testing.T) {
	rows(t, scripted(5, WithRevocation()), map[string]LockOption{"lock": nil, "Lease": Lease(ttl)}, func(c *client, opt LockOption) {
		operator := c.client()
		c.set(deaf)
		k := c.get(trying, opt)
		until := k.Until()
		time.Sleep(100 * ms)
		c.same("renewed", k.Until().After(until), opt == nil)
		c.unlock(k)
		time.Sleep(5 * sec) // until it does not listen any more
		k = c.get(trying, opt)
		c.ok(operator.ForceUnlock(background, "x"))
		time.Sleep(20 * ms)
		c.ended(k, ErrLost)
	})
	// It does not ask for many locks at the same time, or the nodes could not answer in time.
	scripted(1, WithRevocation()).run(t, "many locks", func(c *client) {
		c.holdMany(400, Lease(ttl))
		c.start()
		c.links[0].up(false)
		c.links[0].up(true)
		for n, at := range steps(4, 10*ms) {
			c.at(at)
			c.same("renewals", len(slices.DeleteFunc(c.renewals(), func(d time.Duration) bool { return d < 0 })), 100*(n+1))
		}
	})
}
