package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// If an operator deletes the lock on a majority, the next renewal finds it lost, and repairs nothing.
func TestDeletedOnAMajority(t *testing.T) {
	each(t, modelled(5), [][]int{{0, 1, 2}, {2, 3, 4}, {0, 1, 2, 3, 4}}, func(c *client, where []int) {
		k := c.get(trying)
		c.at(4 * sec)
		c.del("x", where...)
		<-k.Context().Done()
		c.took(2*third + time.Duration(2*(where[2]+1))*ms)
		c.ended(k, ErrLost)
		c.is(k.Unlock(background), ErrLost)
		c.clean()
		c.same("repairs", c.repairs(), "[]")
		c.silent(time.Minute)
	})
	modelled(5).run(t, "after a failed round", func(c *client) {
		k := c.get(trying)
		c.setAfter(sec, dead, 0, 1, 2)
		c.at(third + 50*ms)
		c.del("x", 0, 1, 2)
		c.set(well)
		<-k.Context().Done()
		c.took(third + 106*ms)
		c.same("repairs", c.repairs(), "[]")
		c.is(k.Unlock(background), ErrLost)
		c.clean()
	})
}

// If a minority has lost the value, the next renewal notices it, and the one after sets it again.
func TestDeletedOnAMinority(t *testing.T) {
	modelled(5).play(t, func(c *client) {
		k := c.get(trying)
		c.at(4 * sec)
		c.del("x", 1, 3)
		c.at(3*third - 1)
		c.same("nodes", c.have(k.Value()), "[0 2 4]")
		c.at(3*third + 20*ms)
		c.same("nodes", c.have(k.Value()), "[0 1 2 3 4]")
		for i := range 5 {
			c.same("expiry", c.expiry(i), 3*third+time.Duration(i+1)*ms+ttl)
		}
		c.at(6 * third)
		c.same("repairs", c.repairs(0, 2, 4), "[]")
		c.same("repairs", c.repairs(1, 3), "[9.9s 13.2s 9.9s 13.2s]") // asked again, since their votes did not count
		c.done(k)
	})
}

// A repaired node does not count in the same round, but in the next one.
func TestRepairedDoesNotCount(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.get(trying)
		c.at(4 * sec)
		c.del("x", 2)
		c.at(3*third - ms)
		c.set(dead, 1)
		c.at(3*third + 105*ms)
		c.same("nodes", len(c.have(k.Value())), 3)
		c.until(k, 2*third+valid)
		c.at(3*third + 112*ms) // the round failed 6 ms after its start
		c.until(k, 3*third+106*ms+valid)
		c.same("repairs", len(c.repairs(2)), 1)
		c.done(k)
	})
}

// Which nodes have a lock after a minute, and which were asked to repair it. Unlock releases all.
func TestRepair(t *testing.T) {
	type row struct {
		opt     Option
		strike  func(c *client)
		have    string
		repairs bool
	}
	for name, r := range map[string]row{
		"a late grant needs none":  {nil, func(c *client) { c.set(takes(200*ms, ms), 1) }, "[0 1 2]", false},
		"refused at first":         {nil, func(c *client) { c.seize(sec, 1) }, "[0 1 2]", true},
		"taken by a stranger":      {nil, func(c *client) { later(sec, func() { c.seize(0, 1) }) }, "[0 2]", true},
		"deleted, and no guard":    {WithoutRestartGuard(), func(c *client) { later(sec, func() { c.del("x", 1) }) }, "[0 2]", false},
		"never sent, and no guard": {WithoutRestartGuard(), func(c *client) { c.set(dead, 1) }, "[0 2]", false},
	} {
		modelled(3, r.opt).run(t, name, func(c *client) {
			r.strike(c)
			k := c.get(trying)
			c.setAfter(30*sec, well)
			c.at(time.Minute)
			c.same("nodes", c.have(k.Value()), r.have)
			c.same("repaired", c.repairs() != nil, r.repairs)
			c.done(k)
		})
	}
}

// duringRenewal calls f at every half millisecond of the n-th renewal of a lock that two nodes have
// forgotten. The second renewal repairs them.
func duringRenewal(t *testing.T, n time.Duration, strike func(c *client), f func(c *client, k *Lock)) {
	each(t, modelled(5, unobserved), steps(50, ms/2), func(c *client, at time.Duration) {
		k := c.get(trying)
		c.at(20 * ms)
		c.del("x", 1, 3)
		c.at(n*third - ms)
		strike(c)
		c.at(n*third + at)
		f(c, k)
	})
}

// An Unlock during a renewal leaves no key, and nothing is sent after it.
func TestUnlockRacesWithRenewal(t *testing.T) {
	for name, strike := range map[string]func(c *client){
		"in order":     func(*client) {},
		"slow Sends":   func(c *client) { c.set(stalls(3 * ms)) },
		"overdue":      func(c *client) { c.set(overdue, 1, 3) },
		"replies lost": func(c *client) { c.set(mute, 1, 3) },
	} {
		for n := range time.Duration(3) {
			t.Run(fmt.Sprint(name, " ", int(n+1)), func(t *testing.T) {
				duringRenewal(t, n+1, strike, func(c *client, k *Lock) {
					c.done(k)
					c.same("repaired", c.repairs(1) != nil, n > 0)
					c.silent(5 * sec)
				})
			})
		}
	}
}

// A Detach during a renewal deletes no key.
func TestDetachRacesWithRenewal(t *testing.T) {
	for _, stall := range []time.Duration{0, 3 * ms} {
		duringRenewal(t, 3, func(c *client) { c.set(stalls(stall)) }, func(c *client, k *Lock) {
			value := c.detach(k)
			time.Sleep(sec)
			c.same("nodes and releases", []int{len(c.have(value)), c.count(node.Release)}, "[5 0]")
		})
	}
}

// A node that has forgotten a reader gets it again, as it does for a writer.
func TestReaderIsRepaired(t *testing.T) {
	scripted(5).play(t, func(c *client) {
		r, other := c.get(tryReading), c.client().get(tryReading)
		for _, n := range c.embedded.Nodes()[:2] {
			n.Client().ZRem(background, node.ReadersPrefix+"{x}", r.Value())
		}
		time.Sleep(ttl)
		for _, n := range c.embedded.Nodes() {
			c.ok(n.Client().ZScore(background, node.ReadersPrefix+"{x}", r.Value()).Err())
		}
		c.done(other, r)
	})
}

// The repair of a reader whose lock was lost arrives late, when the key is free. Readers that join then
// must get a token above that of the writer in between.
func TestLateRepairOfAReader(t *testing.T) {
	scripted(3).play(t, func(lost *client) {
		w, next := lost.client(), lost.client()
		lost.set(hung, 0)
		k := lost.get(tryReading)
		lost.set(well)
		lost.set(takes(12*sec, 0), 0)
		time.Sleep(4 * sec)
		lost.set(hung)
		time.Sleep(ttl + 500*ms)
		lost.ended(k, ErrLost)

		w.Saw(uint64(time.Now().Add(30 * sec).UnixMicro())) // a clock ahead
		w.set(hung, 2)
		writer := w.hold()
		w.unlock(writer)
		time.Sleep(2 * sec)
		w.same("nodes that readers hold", w.have(node.ReadersHold), "[0]")
		next.set(hung, 1)
		next.rises(writer, next.get(tryReading))
	})
}
