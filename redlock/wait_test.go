package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// growing makes the pauses 100, 200, 300 … ms.
var growing = WithRetry(func(attempt int) time.Duration { return time.Duration(attempt) * 100 * ms })

// When a Lock makes its rounds, on nodes that send no messages.
func TestPauses(t *testing.T) {
	// The pause starts with the decision; the roll-back runs at the same time.
	modelled(3, growing).run(t, "as the retry function says", func(c *client) {
		c.seize(0, 0, 1)
		later(650*ms, func() { c.del("x", 0) })
		c.get(locking)
		c.same("rounds", c.rounds(), "[0s 104ms 308ms 612ms 1.016s]")
	})
	modelled(3, every(200*ms)).run(t, "no quorum is waited out", func(c *client) {
		c.set(dead, 0, 1)
		c.setAfter(300*ms, well)
		c.get(locking)
		c.same("rounds", c.rounds(), "[0s 200ms 400ms]")
	})
	for _, pause := range []time.Duration{-sec, 0, ms} {
		modelled(5, every(pause)).run(t, "never before the roll-back has ended", func(c *client) {
			c.seize(0, 0, 1, 2)
			c.set(takes(ms, 2*ms), 3)
			c.set(takes(2*ms, 30*ms), 4) // granted at 32; released on it since 6, done at 38
			later(3*ms, func() { c.del("x", 0) })
			c.get(locking)
			c.same("rounds", c.rounds(), "[0s 38ms]")
		})
	}
	modelled(5, every(ms)).run(t, "which takes at most a node timeout", func(c *client) {
		c.seize(0, 0, 1, 2)
		c.set(hung, 4)
		later(50*ms, func() { c.del("x", 0, 1) })
		c.get(locking)
		c.same("rounds", c.rounds(), "[0s 256ms]")
	})
}

// A pause never lasts longer than the holder's TTL.
func TestWaitsNoLongerThanTheTTL(t *testing.T) {
	for _, r := range []struct {
		n     int
		left  []time.Duration // of the stranger's key on node 0, 1, …, in ms; 0: free
		round time.Duration   // when the second round starts
	}{
		// The third refusal comes after 6 ms. It was made at 3 ms, and the time left was rounded down. One
		// millisecond more is surely enough.
		{5, []time.Duration{500, 500, 500}, 6 + 499 + 1},
		{1, []time.Duration{500}, 2 + 499 + 1},
		{1, []time.Duration{1}, 2 + 0 + 1},
		// The pause ends with the last key that is needed for a majority …
		{3, []time.Duration{300, 500}, 4 + 498 + 1},
		{5, []time.Duration{700, 600, 500}, 6 + 699 + 1},
		// … which takes fewer keys if some nodes have granted.
		{3, []time.Duration{0, 300, 500}, 6 + 298 + 1},
		{5, []time.Duration{0, 700, 500, 300}, 8 + 497 + 1},
	} {
		modelled(r.n, every(time.Hour)).run(t, fmt.Sprint(r.n, r.left), func(c *client) {
			for i, left := range r.left {
				if left > 0 {
					c.seize(left*ms, i)
				}
			}
			c.get(locking)
			c.same("the second round", c.rounds()[1], r.round*ms)
		})
	}
}

// The default pauses grow from about 4 ms to about 100 ms, and vary at random.
func TestDefaultRetry(t *testing.T) {
	modelled(1).play(t, func(c *client) {
		c.set(takes(0, 0))
		c.seize(0)
		c.is(errOf(locking(c, c.ending(10*sec))), ErrHeld, expired)
		at, spread := c.rounds(), map[time.Duration]bool{}
		for i := 1; i < len(at); i++ {
			pause, mean := at[i]-at[i-1], min(2*ms<<min(i, 6), 100*ms)
			c.that(mean/2 <= pause && pause <= mean*3/2, "pause %d is %v, want %v up or down by half", i, pause, mean)
			spread[pause] = true
		}
		c.that(len(at) >= 60 && len(spread) >= len(at)/2, "%d rounds in 10 s, %d different pauses", len(at), len(spread))
		c.same("releases", c.count(node.Release), 0) // nothing was taken
	})
}

// Wait limits the wait. The last round starts at its end.
func TestWait(t *testing.T) {
	type row struct {
		wait, took time.Duration
		rounds     int
	}
	each(t, modelled(3, every(100*ms)), []row{
		{0, 4 * ms, 1}, {4 * ms, 4 * ms, 1}, {50 * ms, 54 * ms, 2}, {104 * ms, 108 * ms, 2}, {105 * ms, 108 * ms, 2},
		{109 * ms, 109 * ms, 2}, // the second is still being rolled back
		{115 * ms, 119 * ms, 3}, {sec, 1004 * ms, 11},
	}, func(c *client, r row) {
		c.seize(0)
		c.is(c.err(locking, Wait(r.wait)), ErrHeld)
		c.same("rounds", len(c.rounds()), r.rounds)
		c.took(r.took)
		c.clean()
	})
	modelled(3).run(t, "answered at once", func(c *client) {
		c.set(takes(0, 0))
		c.get(locking, Wait(0))
		c.is(c.err(locking, Wait(0)), ErrHeld)
		c.same("rounds", len(c.rounds()), 2)
	})
}

// When its Wait or its context ends, a waiter returns at once with the result of the last round.
func TestGivingUp(t *testing.T) {
	type row struct {
		strike func(c *client)
		want   error
		nodes  []int
	}
	table := map[string]row{
		"held":                 {func(*client) {}, ErrHeld, nil},
		"during the roll-back": {func(c *client) { c.set(hung, 4) }, ErrHeld, nil}, // that takes until 256 ms
		"no quorum":            {func(c *client) { c.set(dead, 0, 1, 2) }, ErrNoQuorum, []int{0, 1, 2}},
		"held at first":        {func(c *client) { c.setAfter(50*ms, dead, 0, 1, 2) }, ErrNoQuorum, []int{0, 1, 2}},
	}
	for _, how := range []error{canceled, expired, nil} {
		rows(t, modelled(5, every(98*ms)), table, func(c *client, r row) {
			c.seize(0, 0, 1, 2)
			r.strike(c)
			var err error
			if ctx := map[error]context.Context{canceled: cancelled(150 * ms), expired: c.ending(150 * ms)}[how]; ctx != nil {
				err = errOf(locking(c, ctx))
				c.is(err, how, errOwn, r.want)
				c.took(150 * ms)
			} else {
				err = c.err(locking, Wait(150*ms))
				c.is(err, r.want)
				c.within(150*ms, 156*ms) // there may be a last round
			}
			c.blames(err, r.nodes...)
			c.clean()
		})
	}
}

// The context may end at the moment at which a round is lost. The error then matches the first, or both.
func TestContextEndsWithTheRound(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.seize(time.Minute)
		c.set(takes(0, 0))
		both := false
		for range 50 {
			ctx, cancel := context.WithCancel(background)
			c.set(func(w *weather) {
				w.lose = func(node.Request) loss {
					cancel()
					return delivered
				}
			}, 0)
			err := errOf(locking(c, ctx))
			c.that(errors.Is(err, canceled), "error %v", err)
			both = both || errors.Is(err, ErrHeld)
		}
		c.that(both, "never told of what the round found")
	})
}

// If a majority of the nodes has a fault that waiting cannot cure, Lock returns at once.
func TestBrokenMajority(t *testing.T) {
	wrongpass := errors.New("WRONGPASS invalid username-password pair")
	everySplit(t, 2, func(c *client, in [][]int) {
		c.set(broken(wrongpass), in[1]...)
		if len(in[0]) >= c.majority() {
			c.done(c.get(locking))
			return
		}
		c.is(c.err(locking), ErrNoQuorum, wrongpass)
		c.same("rounds", len(c.rounds()), 1)
		c.clean()
	})
	modelled(5, every(100*ms)).run(t, "not if some may recover", func(c *client) {
		c.set(broken(wrongpass), 0, 1)
		c.set(dead, 2)
		c.setAfter(150*ms, well, 2)
		c.get(locking)
		c.same("rounds", len(c.rounds()), 3)
	})
	modelled(3, every(100*ms)).run(t, "also while it waits", func(c *client) {
		c.seize(0)
		c.setAfter(150*ms, broken(wrongpass))
		c.is(c.err(locking), ErrNoQuorum)
		c.within(0, 250*ms)
	})
}

// A free lock is taken, and a held one is ErrHeld, however short the wait, and even if another call of the
// same Locker waits for it. The nodes are 10 ms away.
func TestShortWaits(t *testing.T) {
	for _, wait := range []time.Duration{0, 1, 15 * ms, 30 * ms, 60 * ms, 90 * ms, 200 * ms} {
		rows(t, scripted(3), map[string]way{
			"Lock": locking, "Fair": fairly, "RLock": reading, "permit": acquiring(1), "fair permit": acquiring(1).with(Fair()),
		}, func(a *client, take way) {
			a.distance(10 * ms)
			a.done(a.get(take, Wait(wait)))
			b := a.client()
			b.get(locking)
			b.get(acquiring(1))
			a.ask(locking)
			for range 3 {
				a.is(a.err(take, Wait(wait)), ErrHeld)
			}
		})
	}
}

// A node timeout may be longer than a heartbeat. A Wait still ends, with the answer to a look.
func TestLooksLongerThanAHeartbeat(t *testing.T) {
	rows(t, scripted(3, WithTTL(sec), WithMaxTTL(ttl), WithNodeTimeout(nodeTimeout)), lockOrPermit, func(c *client, take way) {
		c.client().get(take)
		c.set(takes(0, 150*ms))
		c.start()
		c.is(c.err(take, Fair(), Wait(sec)), ErrHeld)
		c.within(sec, sec+nodeTimeout)
	})
}

// A key with an empty value is free to a look, and is not to a round. The waiter slows down.
func TestWaiterThatIsWokenInVain(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		c.servers[0].put("x", "", time.Minute)
		c.is(c.err(locking, Wait(5*sec)), ErrHeld)
		c.that(len(c.rounds()) <= 100, "%d rounds in 5 s", len(c.rounds()))
	})
}

// Rounds that were lost in an outage do not slow a waiter that is woken after it.
func TestWokenAfterAnOutage(t *testing.T) {
	scripted(1, every(5*sec)).play(t, func(c *client) {
		k := c.client().get(locking)
		c.set(hung)
		waits := c.ask(locking)
		time.Sleep(22 * sec)
		c.set(well)
		for c.queued() == 0 {
			time.Sleep(100 * ms)
		}
		waits.after(k)
		c.within(0, 100*ms)
	})
}
