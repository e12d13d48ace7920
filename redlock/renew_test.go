package redlock_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// series returns the times from the first one on, a step apart and below the end.
func series(first, step, end time.Duration) (times []time.Duration) {
	for at := first; at < end; at += step {
		times = append(times, at)
	}
	return times
}

// A lock is renewed every third of its TTL for as long as it is held, whatever a minority of the nodes
// does, from the beginning or later. No request follows its Unlock.
func TestRenewal(t *testing.T) {
	for _, from := range []time.Duration{0, 20 * ms} {
		rows(t, modelled(5, unobserved), map[string]strike{
			"well": well, "slow": takes(100*ms, 100*ms), "too slow": takes(300*ms, 100*ms), "hung": hung, "dead": dead, "broken": broken(errDown),
		}, func(c *client, s strike) {
			later(from, func() { c.set(s, 0, 2) })
			k, want := c.get(trying), series(third, third, 10*time.Minute)
			c.at(10 * time.Minute)
			c.ok(errors.Join(k.Err(), k.Context().Err()))
			for i := range 5 {
				c.same("renewals", c.times(c.sent(node.Extend, i)), want)
			}
			c.until(k, want[len(want)-1]+valid)
			c.that(len(c.have(k.Value())) >= 3, "on %v", c.have(k.Value()))
			c.unlock(k)
			time.Sleep(20 * ms)
			c.silent(time.Minute)
			c.clean()
		})
	}
	modelled(3, WithMaxTTL(time.Minute)).run(t, "a TTL of its own", func(c *client) {
		k := c.get(trying, TTL(30*sec))
		c.at(35 * sec)
		c.same("renewals", c.renewals(), "[10s 20s 30s]")
		c.until(k, time.Minute-302*ms)
	})
}

// A renewal that finds no quorum is repeated soon, until Until. It succeeds as soon as there is a majority.
func TestRenewalIsRepeated(t *testing.T) {
	// If no majority can even be asked, the pause doubles up to a second, and is halved again towards Until.
	var seldom []time.Duration
	for at, pause := third, 100*ms; at < valid; pause = max(100*ms, min(2*pause, sec, (valid-at)/2)) {
		seldom, at = append(seldom, at), at+pause
	}
	type row struct {
		strike strike
		want   []time.Duration
	}
	table := map[string]row{
		"dead":   {dead, seldom},
		"hung":   {hung, series(third, 350*ms, valid)},
		"broken": {broken(errDown), series(third, 106*ms, valid)},
	}
	rows(t, modelled(5), table, func(c *client, r row) {
		k := c.get(trying)
		c.setAfter(sec, r.strike, 0, 1, 2)
		<-k.Context().Done()
		c.took(valid)
		c.ended(k, ErrLost)
		c.clean()
		c.same("renewals", c.renewals(), r.want)
	})
	rows(t, modelled(5), table, func(c *client, r row) {
		k := c.get(trying)
		c.setAfter(sec, r.strike, 0, 1, 2)
		c.at(8*sec + ms)
		c.until(k, valid)
		c.set(well)
		c.at(9 * sec)
		won := slices.IndexFunc(r.want, func(at time.Duration) bool { return at > 8*sec })
		c.same("renewals", c.renewals(), r.want[:won+1])
		c.until(k, r.want[won]+valid)
		c.at(time.Minute)
		c.done(k)
	})
}

// Locks end exactly at their Until, however long it takes to renew all others, and to release those that
// have ended.
func TestEndsDoNotWaitForRenewals(t *testing.T) {
	modelled(5, unobserved).play(t, func(c *client) {
		var over sync.WaitGroup
		for i := range 200 {
			k := c.must(c.TryLock(background, fmt.Sprint(i)))
			over.Go(func() {
				<-k.Context().Done()
				c.same("late by", time.Since(k.Until()), "0s")
			})
		}
		c.set(func(w *weather) { w.dead, w.stall, w.halt = true, 2*ms, 2*ms })
		over.Wait()
		c.clean()
	})
}

// MaxHold ends renewal, and the lock is lost at the Until that it has then.
func TestMaxHold(t *testing.T) {
	each(t, modelled(3), []time.Duration{ms, third, third + ms, 5 * sec, 10 * sec}, func(c *client, most time.Duration) {
		k, want := c.get(trying, MaxHold(most)), series(third, third, most)
		<-k.Context().Done()
		c.took(time.Duration(len(want))*third + valid)
		c.ended(k, ErrLost)
		c.same("renewals", c.renewals(), want)
		c.clean()
	})
	modelled(3).run(t, "in the middle of a failure", func(c *client) {
		c.setAfter(sec, dead)
		<-c.get(trying, MaxHold(3500*ms)).Context().Done()
		c.took(valid)
		c.same("renewals", c.renewals(), "[3.3s 3.4s]")
	})
}

// With very short TTLs, a third is about as long as the grid. Renewals are still a third apart, and do not
// overlap.
func TestRenewalOfShortTTLs(t *testing.T) {
	for _, short := range []time.Duration{25 * ms, 31 * ms, 45 * ms, 61 * ms, 150 * ms} {
		each(t, modelled(3, WithTTL(short), WithNodeTimeout(10*ms), unobserved), steps(10, 7*ms/5), func(c *client, at time.Duration) {
			if at > 7*ms {
				c.set(takes(ms/20, 0))
			}
			c.at(at)
			k := c.get(trying)
			time.Sleep(sec)
			c.that(len(c.renewals()) <= int(2*sec/(short/3))+1, "TTL %v: %d renewals in a second", short, len(c.renewals()))
			c.unlock(k)
		})
	}
}

// The larger the drift, the earlier a lock is renewed.
func TestRenewalWithLargeDrift(t *testing.T) {
	for _, drift := range []float64{0, 0.4, 0.7, 0.94} {
		modelled(3, WithDrift(drift)).play(t, func(c *client) {
			k := c.get(trying)
			time.Sleep(time.Minute)
			c.done(k)
		})
	}
}

// holdMany takes n locks.
func (c *client) holdMany(n int, opts ...LockOption) {
	for i := range n {
		c.must(c.TryLock(background, fmt.Sprint(i), opts...))
	}
}

// Thousands of locks renew with one timer and no goroutine of their own.
func TestManyLocks(t *testing.T) {
	modelled(1, unobserved).play(t, func(c *client) {
		const n = 3000
		c.set(takes(ms/100, 0))
		before := runtime.NumGoroutine()
		c.holdMany(n)
		for _, at := range series(sec, sec, 20*sec) {
			c.at(at)
			c.that(runtime.NumGoroutine()-before < 100, "%d goroutines more", runtime.NumGoroutine()-before)
		}
		c.same("locks and renewals", []int{c.Held(), c.count(node.Extend)}, []int{n, 5 * n})
		c.ok(c.Close())
		c.empty()
		c.idle()
		for _, k := range c.kept {
			c.ended(k, ErrClosed)
		}
		c.silent(time.Minute)
	})
}

// R11: a client is cut off at a random moment. It knows that its lock is lost before a majority has lost
// the key, and before the last node that it could reach has. The clocks of the nodes are up to 1 % fast.
func TestBlackHole(t *testing.T) {
	dice := newDice(30)
	for range 400 {
		modelled(5, unobserved).play(t, func(c *client) {
			atOnce, cut, moment := dice.chance(0.5), hung, 100*ms+dice.upTo(20*sec)
			if dice.chance(0.5) {
				cut = mute
			}
			for i, m := range c.masters {
				m.fast = dice.upTo(sec).Seconds() / 100
				c.set(takes(dice.upTo(30*ms), dice.upTo(30*ms)), i)
				if c.setAfter(moment, cut, i); !atOnce {
					moment = 100*ms + dice.upTo(20*sec)
				}
			}
			k := c.get(trying)
			<-k.Context().Done()
			c.ended(k, ErrLost)
			on := slices.DeleteFunc(c.have(k.Value()), func(i int) bool { return c.expiry(i) <= c.elapsed() })
			c.that(len(on) >= 3 && (!atOnce || len(on) == 5), "told of the loss when the nodes %v had it; cut off at once: %t", on, atOnce)
			c.is(k.Unlock(background), ErrLost)
		})
	}
}
