package redlock_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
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
}

// A restarted node cannot be repaired during its quarantine. So a node that misses two renewals must still have its
// key when the third arrives, even if that renewal is delayed.
func TestKeyOutlivesTwoMissedRenewals(t *testing.T) {
	ttls := []time.Duration{sec, 1500 * ms, 3 * sec, 6 * sec, 9 * sec, 10 * sec, 15 * sec, 30 * sec, 31 * sec, time.Minute, time.Hour}
	for _, ttl := range ttls {
		modelled(3, redlock.WithTTL(ttl)).run(t, ttl.String(), func(c *client) {
			lock := c.hold()
			c.at(ttl / 2)
			c.set(dead, 0)
			c.at(ttl/2 + 2*ttl/3)
			c.set(well, 0)
			jitter := max(90*ms, ttl/110)
			expiresAt := c.expiry(0)
			c.at(expiresAt - jitter)
			c.that(c.expiry(0) > expiresAt+ttl/2, "the key is not renewed %v before it expires", jitter)
			c.done(lock)
		})
	}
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

// With very short TTLs, a third is about as long as the grid. Renewals are still a third apart, and do not
// overlap.
func TestRenewalOfShortTTLs(t *testing.T) {
	for _, short := range []time.Duration{25 * ms, 31 * ms, 45 * ms, 61 * ms, 150 * ms} {
		each(t, modelled(3, redlock.WithTTL(short), redlock.WithNodeTimeout(10*ms), unobserved), steps(10, 7*ms/5), func(c *client, at time.Duration) {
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

// holdMany takes n locks.
func (c *client) holdMany(n int, opts ...redlock.LockOption) {
	for i := range n {
		c.must(c.TryLock(background, fmt.Sprint(i), opts...))
	}
}

// Thousands of locks renew with one timer and no goroutine of their own.
func TestManyLocks(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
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
			c.ended(k, redlock.ErrClosed)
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
			c.ended(k, redlock.ErrLost)
			on := slices.DeleteFunc(c.have(k.Value()), func(i int) bool { return c.expiry(i) <= c.elapsed() })
			c.that(len(on) >= 3 && (!atOnce || len(on) == 5), "told of the loss when the nodes %v had it; cut off at once: %t", on, atOnce)
			c.is(k.Unlock(background), redlock.ErrLost)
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
				c.is(err, redlock.ErrLost)
				c.took(time.Duration(2*(gone[spare]+1)) * ms)
				c.ended(k, redlock.ErrLost)
				time.Sleep(time.Until(until) - ms) // the program may have read Until
				c.same("nodes", c.have(k.Value()), kept)
			}
			c.same("extensions", c.count(node.Extend), len(c.links))
			c.clean()
			c.that(!taken || len(c.have(stranger)) == len(gone), "the stranger has lost a key")
		})
	}
}

// duringRenewal calls f at every half millisecond of the n-th renewal of a lock that two nodes have
// forgotten. The second renewal repairs them.
func duringRenewal(t *testing.T, n time.Duration, strike func(c *client), f func(c *client, k *redlock.Lock)) {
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
				duringRenewal(t, n+1, strike, func(c *client, k *redlock.Lock) {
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
		duringRenewal(t, 3, func(c *client) { c.set(stalls(stall)) }, func(c *client, k *redlock.Lock) {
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
			n.Client().ZRem(background, keyspace.ReadersPrefix+"{x}", r.Value())
		}
		time.Sleep(ttl)
		for _, n := range c.embedded.Nodes() {
			c.ok(n.Client().ZScore(background, keyspace.ReadersPrefix+"{x}", r.Value()).Err())
		}
		c.done(other, r)
	})
}
