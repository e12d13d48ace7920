package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Ten clients start the same job within 4 ms, each with one try. The nodes are 10 ms
// away. One of the clients gets the lock, however the votes are split. The TTLs of the
// clients may differ, and so may their names for the nodes.
func TestOneOfThoseWhoTryAtOnce(t *testing.T) {
	for what, c := range map[string]struct {
		names string
		odd   []redlock.LockOption // of every other client
	}{
		"alike": {}, "other names": {names: "abcde"}, "other TTLs": {odd: []redlock.LockOption{redlock.Lease(3 * time.Second)}},
	} {
		bubble(t, what, func(t *testing.T) {
			var drawing sync.Mutex
			random := rand.New(rand.NewPCG(1, 2))
			some := func() time.Duration {
				drawing.Lock()
				defer drawing.Unlock()
				return time.Duration(random.Int64N(int64(4 * ms)))
			}
			fleet := newFleet(5)
			clients := make([]*client, 10)
			for i := range clients {
				clients[i] = fleet.client(t)
				for j, n := range clients[i].links {
					n.set(func(w *weather) {
						w.delay = func(node.Request) (there, back time.Duration) { return 8*ms + some(), 8*ms + some() }
					})
					if i%2 == 1 && c.names != "" {
						n.name = c.names[j : j+1]
					}
				}
			}
			for range 100 {
				var wg sync.WaitGroup
				var mu sync.Mutex
				var won []*redlock.Lock
				for i, l := range clients {
					wg.Go(func() {
						time.Sleep(some())
						k, err := l.TryLock(background, "job", c.odd[:i%2*len(c.odd)]...)
						if err != nil && !errors.Is(err, redlock.ErrHeld) {
							t.Error(err)
						}
						if k != nil {
							mu.Lock()
							won = append(won, k)
							mu.Unlock()
						}
					})
				}
				wg.Wait()
				if len(won) != 1 {
					t.Fatalf("%d of 10 got the lock", len(won))
				}
				only(t, "Unlock", won[0].Unlock(background))
				time.Sleep(time.Second)
			}
		})
	}
}

// Two clients start the same job at once. Each is near to another node, and the third node is
// away, so every round that both make together ends in a draw. Their TTLs may differ, and so
// may their addresses for the nodes.
func TestOneOfTwoThatAreNearToOtherNodes(t *testing.T) {
	for how, away := range map[string]func(*link){"dead": (*link).die, "silent": (*link).hang} {
		for _, other := range []time.Duration{ttl, ttl + 100*ms, 2 * ttl} {
			for i := range 20 {
				bubble(t, fmt.Sprint(how, other, i), func(t *testing.T) {
					f, name := newFleet(3), fmt.Sprint("job", i)
					client := func(pause time.Duration) *client { // in place of pauses that differ at random
						return f.client(t, redlock.WithMaxTTL(2*ttl), redlock.WithRetry(func(int) time.Duration { return pause }))
					}
					a, b := client(4*ms), client(12*ms)
					b.links[0].take(2*ms, 2*ms)
					b.links[1].take(ms, ms)
					for j, n := range b.links[:i%2*3] {
						n.host = fmt.Sprintf("host%d:6379", j)
					}
					away(a.links[2])
					away(b.links[2])
					result := make(chan error, 1)
					go func() { _, err := a.TryLock(background, name); result <- err }()
					_, err := b.TryLock(background, name, redlock.TTL(other))
					if first := <-result; (first == nil) == (err == nil) {
						t.Errorf("errors %v and %v", first, err)
					}
				})
			}
		}
	}
}

// Where too few nodes show that a lock is held, TryLock cannot know whether others only try.
// It does not ask the nodes again and again for that.
func TestTryLockOfALongLease(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newFleet(5)
		a, b := f.client(t, redlock.WithMaxTTL(6*ttl)), f.client(t, redlock.WithMaxTTL(6*ttl))
		a.each((*link).die, 3, 4)
		k, err := a.TryLock(background, "x", redlock.Lease(6*ttl))
		must(t, k, err)
		b.each(func(n *link) { n.take(ms/10, ms/10) })
		b.links[0].die()
		_, err = b.TryLock(background, "x")
		only(t, "TryLock", err, redlock.ErrHeld)
		if n := len(b.rounds()); n > 20 {
			t.Errorf("%d rounds", n)
		}
	})
}

// Who gives way to a value, and finds it again, has met a holder.
func TestTryLockGivesWayOnce(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		var rounds []int
		for seized := 1; seized < 3; seized++ { // one of the two is the first in a draw
			c := newClient(t, 3)
			c.servers.seize("x", ttl, 0, seized)
			c.links[0].die()
			_, err := c.TryLock(background, "x")
			only(t, "TryLock", err, redlock.ErrHeld)
			rounds = append(rounds, len(c.rounds()))
		}
		same(t, "rounds", min(rounds[0], rounds[1]), 2)
	})
}

// A call that would wait for a lock which its own context holds is refused at once.
func TestLockWithItsOwnContext(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c, d := newTelling(t, 3).locker().Locker, newTelling(t, 3).locker().Locker
		k, err := c.Lock(background, "x")
		must(t, k, err)
		set, err := multilock.Join(multilock.On(c, "a"), multilock.On(d, "b")).Lock(k.Context())
		only(t, "a set", err)
		three := c.Semaphore("x", 3)
		first, err := c.Semaphore("x", 1).Acquire(k.Context())
		must(t, first, err)
		others, err := multilock.Permits(three, 2).Lock(first.Context())
		only(t, "two permits", err)
		r, err := c.RLock(background, "r")
		must(t, r, err)
		beside, err := c.RLock(r.Context(), "r")
		unlock(t, must(t, beside, err))
		writer, giveUp := context.WithCancel(background)
		go c.Lock(writer, "r")
		time.Sleep(100 * ms)

		wait := redlock.Wait(time.Minute)
		for what, lock := range map[string]func() error{
			"Lock":                   func() error { _, err := c.Lock(k.Context(), "x", wait); return err },
			"TryLock":                func() error { _, err := c.TryLock(k.Context(), "x"); return err },
			"RLock":                  func() error { _, err := c.RLock(k.Context(), "x", wait); return err },
			"a set":                  func() error { _, err := multilock.New(c, "y", "x").Lock(k.Context(), wait); return err },
			"a set in a set":         func() error { _, err := multilock.New(d, "y", "b").Lock(set.Context(), wait); return err },
			"a lock around a set":    func() error { _, err := c.Lock(set.Context(), "x", wait); return err },
			"a permit after all":     func() error { _, err := three.Acquire(others.Context(), wait); return err },
			"more permits than left": func() error { _, err := multilock.Permits(three, 3).Lock(first.Context(), wait); return err },
			"RLock behind a writer":  func() error { _, err := c.RLock(r.Context(), "r", wait, redlock.Fair()); return err },
		} {
			began, err := time.Now(), lock()
			if only(t, what, err, redlock.ErrHeld); time.Since(began) > time.Second {
				t.Errorf("%s: waited for itself for %v", what, time.Since(began))
			}
		}
		giveUp()
		unlock(t, first)
		again, err := c.Semaphore("x", 1).Acquire(others.Context(), wait) // those are others
		unlock(t, must(t, again, err))
		unlock(t, k)
		again, err = c.Lock(k.Context(), "x", redlock.Wait(time.Second))
		if again != nil || err == nil {
			t.Error("a context that is over was good for a lock")
		}
	})
}

// A nil *Lock reports that there is no lock, and does not panic.
func TestNilLock(t *testing.T) {
	var k *redlock.Lock
	same(t, "Name", k.Name(), "")
	same(t, "Value", k.Value(), "")
	same(t, "Token", k.Token(), 0)
	same(t, "Until", k.Until(), time.Time{})
	only(t, "Err", k.Err(), redlock.ErrNotHeld)
	if k.Context().Err() == nil {
		t.Error("its context is good")
	}
}
