package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// This file tests how a try tells the key of a holder from that of a rival in a tie.

// A holder is no rival in a tie, even if its keys are as fresh as a rival's. So nobody waits for the silent node.
func TestTryOnAHeldLockCostsOneRoundTrip(t *testing.T) {
	rows(t, modelled(3), allRivals, func(a *client, r rivals) {
		b := a.client()
		b.set(hung, 2)
		held, err := r.first(a, "job")
		a.ok(err)
		time.Sleep(20 * ms)
		b.start()
		b.is(errOf(r.second(b, "job")), redlock.ErrHeld)
		b.took(time.Duration(1+r.freeParts) * 4 * ms)
		b.same("requests", b.asked(node.Acquire)+b.asked(node.AcquireAll)+b.asked(node.Slots), 1+r.freeParts)
		a.ok(held.Unlock(background))
	})
}

func TestContextThatEndsInATieDoesNotReportAHolder(t *testing.T) {
	moments := map[string]time.Duration{"in the roll-back": 5 * ms, "in a pause": 50 * ms}
	rows(t, modelled(3), moments, func(direct *client, d time.Duration) {
		c := inEndlessTie(direct)
		c.is(errOf(trying(c, c.ending(d))), expired, redlock.ErrNoQuorum)
	})
}

func TestKeyOfARivalIsNoHolderIfTooFewNodesVote(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(hung, 1)
		err := c.err(trying, redlock.Wait(ms))
		c.is(err, redlock.ErrNoQuorum)
		c.blames(err, 1, 2)
	})
}

// The holder has a bare majority, of which one node is dead. Its TTL is longer, so its key never looks old.
func TestKeyThatOutlastsARoundIsAHolder(t *testing.T) {
	each(t, modelled(3), []int{0, 1}, func(c *client, i int) {
		c.set(dead, 2)
		c.seize(ttl, i)
		c.is(c.err(trying, redlock.TTL(ttl/2), redlock.WaitForNodes(time.Minute)), redlock.ErrHeld)
		c.within(nodeTimeout, 2*nodeTimeout)
	})
}

func TestKeyOfASlowRivalIsNoHolder(t *testing.T) {
	each(t, modelled(3), []int{0, 1}, func(c *client, i int) {
		c.set(dead, 2)
		c.seize(ttl, i)
		later(nodeTimeout/2, func() { c.del("x", i) })
		c.done(c.get(trying))
	})
}

// The holder's other node is away, so its fresh key looks like a tie at first.
func TestSetNamesTheHeldLockAfterWhatLookedLikeATie(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(c *client) {
		for i := range 2 { // One of the two is the tie-breaking node.
			c.set(dead, 2)
			c.servers[i].put("jobb", stranger, ttl)
			err := errOf(trySet("a", "b")(c, "job"))
			c.is(err, redlock.ErrHeld)
			c.says(err, `["jobb"]`)
			c.clean()
			c.del("jobb")
		}
	})
}

// Several rounds meet the same key within a moment. The wait for the hung node after that says nothing about the key's age.
func TestWaitForAHungNodeDoesNotMakeARivalAHolder(t *testing.T) {
	each(t, modelled(3, every(4*ms)), []int{0, 1}, func(c *client, i int) {
		c.set(dead, 2)
		c.seize(ttl, i)
		later(20*ms, func() {
			c.set(well, 2)
			c.set(hung, 2)
		})
		later(nodeTimeout/2, func() { c.del("x", i) })
		c.done(c.get(trying))
	})
}
