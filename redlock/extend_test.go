package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// An extension gives the lock's own TTL, from the start of its round, on every node.
func TestExtend(t *testing.T) {
	for lease, until := range map[time.Duration]time.Duration{ttl: valid, 2 * sec: 1978 * ms} {
		modelled(5).play(t, func(c *client) {
			k := c.get(trying, Lease(lease))
			for range 5 {
				time.Sleep(lease * 9 / 10)
				c.start()
				c.ok(k.Extend(background))
				c.took(6 * ms) // R4: the third answer
				c.until(k, until)
				time.Sleep(20 * ms)
				for i := range 5 {
					c.same("expiry", c.expiry(i), lease+time.Duration(i+1)*ms)
				}
			}
			<-k.Context().Done()
			c.took(until)
		})
	}
}

// Some nodes have lost the value, to a stranger or to nobody. If a majority is left, the lock is extended.
// Otherwise it is lost with the answer that makes that certain. No key is created, and the stranger's stay.
func TestExtendEveryMaskGone(t *testing.T) {
	for _, taken := range []bool{false, true} {
		everySplit(t, 2, func(c *client, in [][]int) {
			k, kept, gone := c.hold(), in[0], in[1]
			if c.del("x", gone...); taken {
				c.seize(time.Minute, gone...)
			}
			until, spare := k.Until(), len(c.links)-c.majority()
			if len(gone) > spare+1 {
				c.set(dead, gone[0]) // the others say enough
				spare++
			}
			if err := k.Extend(background); len(kept) >= c.majority() {
				c.ok(err)
				c.until(k, valid)
				time.Sleep(20 * ms)
				c.same("nodes", c.have(k.Value()), kept)
				c.unlock(k)
			} else {
				c.is(err, ErrLost)
				c.took(time.Duration(2*(gone[spare]+1)) * ms)
				c.ended(k, ErrLost)
				time.Sleep(time.Until(until) - ms) // the program may have read Until
				c.same("nodes", c.have(k.Value()), kept)
			}
			c.same("extensions", c.count(node.Extend), len(c.links))
			c.clean()
			c.that(!taken || len(c.have(stranger)) == len(gone), "the stranger has lost a key")
		})
	}
}

// Nodes that do not answer do not prove that a lock is lost.
func TestExtendWithNodesDown(t *testing.T) {
	rows(t, modelled(5), deadOrHung, func(c *client, down strike) { // nobody waits for a minority
		k := c.hold()
		c.set(down, 0, 2)
		c.ok(k.Extend(background))
		c.took(10 * ms)
		c.until(k, valid)
	})
	rows(t, modelled(5, every(70*ms)), deadOrHung, func(c *client, down strike) { // R11: for a majority, not beyond Until
		k := c.get(trying, Lease(ttl))
		c.at(9 * sec)
		c.set(down, 0, 1, 2)
		c.is(k.Extend(background), ErrLost)
		c.took(valid)
		c.until(k, valid)
		c.clean()
		c.is(k.Extend(background), ErrLost)
	})
	modelled(5, growing).run(t, "it tries again", func(c *client) {
		k := c.hold()
		c.set(dead, 0, 1, 2)
		c.setAfter(350*ms, well)
		c.ok(k.Extend(background))
		c.same("rounds", c.renewals(), "[0s 100ms 300ms 600ms]")
		c.took(606 * ms)
		c.until(k, 600*ms+valid)
	})
	modelled(5, every(100*ms)).run(t, "also if refusals and silence together are a majority", func(c *client) {
		k := c.hold()
		c.del("x", 0, 1)
		c.set(dead, 2)
		c.setAfter(150*ms, well)
		c.ok(k.Extend(background))
	})
}

// R11, R12: an extension that is confirmed at Until or later does not bring the lock back, also if the
// timer that ends the lock is late.
func TestExtendRevivesNothing(t *testing.T) {
	for _, timer := range []bool{true, false} {
		each(t, modelled(3), []time.Duration{4 * ms, 5*ms - 1, 5 * ms, 6 * ms, 100 * ms}, func(c *client, back time.Duration) {
			k := c.get(trying, Lease(ttl))
			if !timer {
				StopTimer(k)
			}
			c.at(valid - 6*ms)
			c.set(takes(ms, back))
			err := k.Extend(background)
			if back < 5*ms {
				c.ok(err)
				c.until(k, 2*valid-6*ms)
				return
			}
			c.is(err, ErrLost)
			c.that(!timer || c.elapsed() == valid, "returned after %v", c.elapsed())
			c.clean()
			c.until(k, valid)
			c.ended(k, ErrLost)
		})
	}
}

// After an extension that was given up or refused, the lock is as before.
func TestExtendGivesUp(t *testing.T) {
	type row struct {
		strike         strike
		patience, took time.Duration
		want           []error
	}
	rows(t, modelled(3, every(sec)), map[string]row{
		"before a round":  {well, 0, 0, []error{expired}},
		"in a round":      {well, 3 * ms, 3 * ms, []error{expired}},
		"between rounds":  {dead, 500 * ms, 500 * ms, []error{expired, errOwn, ErrNoQuorum, errDown}},
		"broken for good": {broken(errDown), time.Hour, 4 * ms, []error{ErrNoQuorum, errDown}},
	}, func(c *client, r row) {
		k := c.hold()
		c.set(r.strike, 0, 1)
		err := k.Extend(c.ending(r.patience))
		c.is(err, r.want...)
		c.says(err, "redlock: ")
		c.took(r.took)
		c.same("rounds", int64(len(c.renewals())), int64(min(r.patience, 1)))
		c.ok(k.Err())
		c.until(k, valid-24*ms)
	})
}

func TestExtendMeetsAnotherCall(t *testing.T) {
	modelled(3).run(t, "a slow one does not move Until back", func(c *client) {
		k := c.hold()
		c.set(takes(ms, 200*ms))
		slow := begin(k.Extend)
		c.at(100 * ms)
		c.set(takes(ms, ms))
		c.ok(k.Extend(background))
		c.ok(slow())
		c.until(k, 100*ms+valid)
	})
	modelled(3).run(t, "one that arrives after the release brings no key back", func(c *client) {
		k := c.hold()
		c.set(func(w *weather) { w.there, w.reorder = 20*ms, true })
		extended := begin(k.Extend)
		c.at(5 * ms)
		c.set(takes(ms, ms))
		c.unlock(k)
		c.is(extended(), ErrReleased)
		c.clean()
	})
}

// ExtendFor gives another time, once. It never shortens the time left, and it puts off no renewal.
func TestExtendFor(t *testing.T) {
	modelled(3, WithMaxTTL(time.Minute)).run(t, "longer", func(c *client) {
		k := c.hold(Lease(ttl))
		c.ok(k.ExtendFor(background, time.Minute))
		time.Sleep(sec)
		c.ok(k.Extend(background))
		c.ok(k.ExtendFor(background, 5*sec))
		c.until(k, time.Minute-602*ms)
		for _, d := range []time.Duration{0, -1, 2 * time.Minute} {
			c.refused(k.ExtendFor(background, d))
		}
		time.Sleep(40 * sec)
		c.set(dead)
		c.is(k.Unlock(background), ErrNoQuorum)
		time.Sleep(12 * sec) // the release is repeated for as long as the key may live, which is more than its TTL
		c.clean()
	})
	modelled(3).run(t, "shorter, before each renewal", func(c *client) {
		k := c.hold()
		for range 5 {
			time.Sleep(3 * sec)
			c.ok(k.ExtendFor(background, sec))
			c.that(time.Until(k.Until()) > ttl/2, "%v left", time.Until(k.Until()))
		}
	})
}
