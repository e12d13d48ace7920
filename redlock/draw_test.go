package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// Ten clients start the same job within 4 ms, each with one try. The nodes are 10 ms away. One gets the
// lock, however the votes are split, and also if the clients have other TTLs, or other names for the nodes.
func TestOneOfThoseWhoTryAtOnce(t *testing.T) {
	each(t, modelled(5), []string{"alike", "other names", "other TTLs"}, func(f *client, how string) {
		dice := newDice(1)
		var clients []*client
		for i := range 10 {
			c := f.client(unobserved)
			c.set(func(w *weather) {
				w.delay = func(node.Request) (there, back time.Duration) { return 8*ms + dice.upTo(4*ms), 8*ms + dice.upTo(4*ms) }
			})
			for j := 0; j < 5 && i%2 == 1 && how == "other names"; j++ {
				c.links[j].name = "abcde"[j : j+1]
			}
			clients = append(clients, c)
		}
		for range 100 {
			var tries []*waiter
			for i, c := range clients {
				tries = append(tries, c.ask(func(c *client, ctx context.Context, _ ...LockOption) (*Lock, error) {
					time.Sleep(dice.upTo(4 * ms))
					if i%2 == 1 && how == "other TTLs" {
						return trying(c, ctx, Lease(3*sec))
					}
					return trying(c, ctx)
				}))
			}
			won := slices.DeleteFunc(tries, func(w *waiter) bool { return errors.Is(w.err(), ErrHeld) })
			if len(won) != 1 {
				f.Fatalf("%d of 10 were not told that it is held", len(won))
			}
			f.unlock(won[0].lock())
			time.Sleep(sec)
		}
	})
}

// Two clients try at once. Each is near to another node, and the third node is away, so every round that
// both make together ends in a draw. Their TTLs may differ, and so may their addresses for the nodes.
func TestOneOfTwoThatAreNearToOtherNodes(t *testing.T) {
	for i := range 60 {
		take, other := on(fmt.Sprint("job", i/3), (*Locker).TryLock), []time.Duration{ttl, ttl + 100*ms, 2 * ttl}[i%3]
		rows(t, modelled(3, WithMaxTTL(2*ttl), every(4*ms)), deadOrHung, func(a *client, away strike) {
			b := a.client(WithMaxTTL(2*ttl), every(12*ms)) // in place of pauses that differ at random
			b.set(takes(2*ms, 2*ms), 0)
			b.set(takes(ms, ms), 1)
			for j, n := range b.links[:i%2*3] {
				n.host = fmt.Sprintf("host%d:6379", j)
			}
			a.set(away, 2)
			b.set(away, 2)
			first, err := a.ask(take), b.err(take, TTL(other))
			a.that((first.err() == nil) != (err == nil), "errors %v and %v", first.err(), err)
		})
	}
}

// Where too few nodes show that a lock is held, TryLock cannot know whether others only try. It does not
// ask again and again for that.
func TestTryLockOfALongLease(t *testing.T) {
	modelled(5, WithMaxTTL(6*ttl)).play(t, func(a *client) {
		a.set(dead, 3, 4)
		a.get(trying, Lease(6*ttl))
		b := a.client(WithMaxTTL(6 * ttl))
		b.set(takes(ms/10, ms/10))
		b.set(dead, 0)
		b.is(b.err(trying), ErrHeld)
		b.that(len(b.rounds()) <= 20, "%d rounds", len(b.rounds()))
	})
}

// Who gives way to a value, and finds it again, has met a holder.
func TestTryLockGivesWayOnce(t *testing.T) {
	var rounds []int
	each(t, modelled(3), []int{1, 2}, func(c *client, seized int) { // one of the two is the first in a draw
		c.seize(ttl, 0, seized)
		c.set(dead, 0)
		c.is(c.err(trying), ErrHeld)
		rounds = append(rounds, len(c.rounds()))
	})
	if slices.Min(rounds) != 2 {
		t.Errorf("%v rounds, want 2 once", rounds)
	}
}
