package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// This file tests that exactly one of several tries wins when they split the votes.

// Both clients pause equally long, so only their agreement on the tie-breaking node can part them.
func TestEveryKindOfTryBreaksATie(t *testing.T) {
	for name, r := range allRivals {
		t.Run(name, func(t *testing.T) {
			rows(t, modelled(3, every(4*ms)), deadOrHung, func(a *client, away strike) {
				b := nearToOtherNodes(a, away, every(4*ms))
				for i := range 12 {
					a.start()
					r.race(a, b, fmt.Sprint("job", i))
					a.within(0, 8*nodeTimeout)
					time.Sleep(sec)
				}
			})
		})
	}
}

// Releases are slow, so after a tie each search for a permit finds the slot still taken.
func TestTieForAPermitThatLooksTakenAfterwards(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := nearToOtherNodes(a, dead, every(4*ms))
		slowReleases := func(w *weather) {
			oneWay := w.there
			w.reorder = true
			w.delay = func(req node.Request) (there, back time.Duration) {
				if req.Op == node.Release {
					return 20 * ms, oneWay
				}
				return oneWay, oneWay
			}
		}
		a.set(slowReleases)
		b.set(slowReleases)
		allRivals["TryAcquire"].race(a, b, "job")
	})
}

// An old key on a minority of the nodes is no holder, and its node does not break the tie.
func TestTieBesideALeftoverKey(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := nearToOtherNodes(a, well, every(4*ms))
		for i := range 12 {
			job := fmt.Sprint("job", i)
			a.servers[2].put(job+"b", stranger, ttl/2)
			allRivals["TryLock"].race(a, b, job)
		}
	})
}

// Each client learns of the old key and of its rival's key before it learns of its own vote.
func TestTieBesideALeftoverKeyWhenTheGrantsComeLast(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := a.client(every(4 * ms))
		a.set(takes(2*ms, 2*ms))
		b.set(takes(2*ms, 2*ms))
		a.set(takes(ms, 5*ms), 0)
		b.set(takes(ms, 5*ms), 1)
		a.servers[2].put("jobb", stranger, ttl/2)
		allRivals["TryLock"].race(a, b, "job")
	})
}

// Each node lacks another slot, so a set has to take its permits one by one.
func TestTieOfSetsThatTakePermitsOneByOne(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := nearToOtherNodes(a, well, every(4*ms))
		for i := range 12 {
			job := fmt.Sprint("job", i)
			slots, err := a.Semaphore(job, 3).Inspect(background)
			a.ok(err)
			for j, slot := range slots {
				a.servers[2-j].put(slot.Name, stranger, ttl/2)
			}
			rivals{first: tryPermits(3, 3), second: tryPermits(3, 3)}.race(a, b, job)
		}
	})
}

// Six clients try within 4 ms, and the nodes are about 10 ms away. Any two of the sets exclude each other.
func TestOneOfManyTriesForSetsOrPermitsWins(t *testing.T) {
	crowds := map[string][]tryKind{
		"sets with a common name":    {trySet("a", "b"), trySet("c", "b"), tryName},
		"sets without a common name": {trySet("a", "b"), trySet("b", "c"), trySet("c", "a")},
		"a permit":                   {tryPermit},
		"sets of permits":            {tryPermits(2, 3)},
	}
	rows(t, modelled(5), crowds, func(f *client, kinds []tryKind) {
		dice := newDice(1)
		var clients []*client
		for range 6 {
			c := f.client(unobserved)
			c.set(func(w *weather) {
				w.delay = func(node.Request) (there, back time.Duration) { return 8*ms + dice.upTo(4*ms), 8*ms + dice.upTo(4*ms) }
			})
			clients = append(clients, c)
		}
		for round := range 30 {
			job := fmt.Sprint("job", round)
			var tries []func() error
			for i, c := range clients {
				try := func(context.Context) error { return errOf(kinds[i%len(kinds)](c, job)) }
				tries = append(tries, beginAfter(dice.upTo(4*ms), try))
			}
			won := slices.DeleteFunc(tries, func(result func() error) bool { return errors.Is(result(), redlock.ErrHeld) })
			f.same(job+": tries that were not told that it is held", len(won), 1)
		}
	})
}

func TestOneOfThreeDistantHostsWinsWhileANodeIsDead(t *testing.T) {
	modelled(3).play(t, func(f *client) {
		var hosts []*client
		for _, oneWay := range [][2]time.Duration{{61 * ms, 97 * ms}, {33 * ms, 100 * ms}, {51 * ms, 23 * ms}} {
			c := f.client(every(4 * ms))
			c.set(dead, 2)
			for i, d := range oneWay {
				c.set(takes(d, d), i)
			}
			hosts = append(hosts, c)
		}
		for round := range 6 {
			job := fmt.Sprint("job", round)
			var tries []func() error
			for _, c := range hosts {
				tries = append(tries, begin(func(context.Context) error { return errOf(tryName(c, job)) }))
			}
			won := slices.DeleteFunc(tries, func(result func() error) bool { return result() != nil })
			f.same(job+": winners", len(won), 1)
		}
	})
}
