package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// inOrder fails unless the waiters are served one after the other, when k is unlocked.
func (f *fleet) inOrder(k *Lock, waiters ...*waiter) {
	f.Helper()
	for i, w := range waiters {
		for _, behind := range waiters[i:] {
			behind.still()
		}
		last := k
		k = w.after(k)
		f.rises(last, k)
		time.Sleep(time.Duration(i) * 20 * ms)
	}
	f.done(k)
}

// Waiters with Fair are served in the order in which they came, over several Lockers.
func TestFairOrder(t *testing.T) {
	rows(t, scripted(5), lockOrPermit, func(f *client, take way) {
		lockers, first := []*client{f, f.client(), f.client(), f.client()}, f.get(take)
		var waiters []*waiter
		for i := range 12 {
			waiters = append(waiters, lockers[i*7%4].ask(take, Fair()))
			time.Sleep(70 * ms) // it has its ticket
		}
		f.inOrder(first, waiters...)
	})
	scripted(5).run(t, "the first Locker is not connected yet", func(listens *client) {
		held, early := listens.get(acquiring(1), Fair()), listens.client().ask(acquiring(1), Fair())
		time.Sleep(10 * ms)
		late := listens.ask(acquiring(1), Fair())
		time.Sleep(500 * ms)
		listens.inOrder(held, early, late)
	})
}

// Two calls of one Locker are served in their order, also beside a slow node (R14).
func TestFairBesideASlowNode(t *testing.T) {
	rows(t, scripted(3), lockOrPermit, func(c *client, take way) {
		held := c.client().get(take)
		c.set(takes(0, 200*ms), 2)
		early, late := c.queue(take, Fair()), c.ask(take, Fair())
		time.Sleep(50 * ms)
		c.inOrder(held, early, late)
	})
	scripted(3).run(t, "a free name", func(c *client) {
		c.set(takes(0, 200*ms), 2)
		early, late := c.queue(fairly), c.ask(fairly)
		c.inOrder(early.lock(), late)
	})
}

// A newcomer does not take a free name while another waits, not even in the moment between two holders.
func TestFairDoesNotBarge(t *testing.T) {
	scripted(5).run(t, "at any moment", func(a *client) {
		b, c := a.client(), a.client()
		held := b.get(locking)
		for _, at := range steps(30, ms/2) {
			waits, unlocked := a.queue(fairly), begin(held.Unlock)
			time.Sleep(at)
			late := c.ask(fairly)
			held = late.after(waits.lock())
			a.ok(unlocked())
			a, b, c = b, c, a
		}
		a.done(held)
	})
	scripted(5).run(t, "the first does not know yet that the name is free", func(a *client) {
		held, waits := a.client().get(locking), a.queue(fairly)
		a.set(deaf)
		a.unlock(held)
		late := a.client().ask(fairly)
		a.inOrder(waits.lock(), late)
	})
}

// If nobody wants a free name, Fair takes it in a few round trips. With Wait(0) there is one round in any case.
func TestFairAlone(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b := a.client()
		a.unlock(a.get(fairly)) // it connects first
		for range 2 {
			a.start()
			k := a.get(fairly)
			a.within(0, 50*ms)
			a.unlock(k)
		}
		a.clean()
		rounds, k := a.asked(node.Acquire), a.get(fairly, Wait(0))
		a.same("rounds", a.asked(node.Acquire), rounds+1)
		b.is(b.err(fairly, Wait(0)), ErrHeld)
		b.same("rounds and looks", []int{b.asked(node.Acquire), b.asked(node.Enter)}, "[1 0]")
		b.is(b.err(fairly, Wait(100*ms)), ErrHeld)
		a.done(k)
	})
}

// The clocks of the nodes are set while a Locker knows them, or while somebody waits; or the machine of a
// Locker was suspended, which looks the same from there. Waiters are served in their order nevertheless.
func TestFairAndClocks(t *testing.T) {
	for name, r := range map[string]struct {
		before, meanwhile time.Duration // steps of the nodes' clocks: before all wait, and as the first does
		slept             time.Duration // by the machine of the last one
		knows             int           // who has read the clocks before that
	}{
		"set back":                  {before: -time.Hour, knows: 1},
		"set forward":               {before: time.Hour, knows: 3},
		"set back in the middle":    {meanwhile: -time.Hour},
		"set forward in the middle": {meanwhile: time.Hour},
		"suspended":                 {slept: time.Hour, knows: 3},
	} {
		t.Run(name, func(t *testing.T) {
			rows(t, scripted(5), lockOrPermit, func(f *client, take way) {
				all := []*client{f, f.client(), f.client(), f.client()}
				step := func(by time.Duration) {
					for _, c := range all {
						c.set(func(w *weather) { w.ahead += by })
					}
				}
				f.unlock(f.must(all[r.knows].Lock(background, "y", Fair())))
				if r.slept == 0 {
					time.Sleep(heartbeat)
				}
				step(r.before)
				all[3].suspend(r.slept)
				held, first := f.get(take, Fair()), all[1].queue(take, Fair())
				step(r.meanwhile)
				second, third := all[2].queue(take, Fair()), all[3].queue(take, Fair())
				time.Sleep(2*heartbeat + 300*ms) // two looks; who holds still listens
				f.inOrder(held, first, second, third)
			})
		})
	}
}

// A Fair waiter corrects its ticket if its second look has read the clocks better than the first.
func TestCorrection(t *testing.T) {
	scripted(3).run(t, "it overtakes no earlier waiter of its Locker", func(c *client) {
		held := c.client().get(locking)
		c.set(func(w *weather) { w.ahead = 800 * ms }, 2)
		c.set(hung, 0)
		early := c.ask(fairly)
		time.Sleep(600 * ms)
		c.set(well)
		late := c.ask(fairly)
		time.Sleep(3 * sec)
		c.inOrder(held, early, late)
	})
	scripted(3).run(t, "it makes no look for that after its Wait", func(c *client) {
		c.client().hold()
		c.set(hung, 2)
		c.is(c.err(fairly, Wait(100*ms)), ErrHeld)
		c.within(0, 110*ms+nodeTimeout)
	})
}
