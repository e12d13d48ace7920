package redlock_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// The default pauses grow from about 4 ms to about 100 ms, and vary at random.
func TestDefaultRetry(t *testing.T) {
	modelled(1).play(t, func(c *client) {
		c.set(takes(0, 0))
		c.seize(0)
		c.is(errOf(locking(c, c.ending(10*sec))), redlock.ErrHeld, expired)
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
			both = both || errors.Is(err, redlock.ErrHeld)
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
		c.is(c.err(locking), redlock.ErrNoQuorum, wrongpass)
		c.same("rounds", len(c.rounds()), 1)
		c.clean()
	})
}

// A free lock is taken, and a held one is ErrHeld, however short the wait, and even if another call of the
// same Locker waits for it. The nodes are 10 ms away.
func TestShortWaits(t *testing.T) {
	for _, wait := range []time.Duration{0, 1, 15 * ms, 30 * ms, 60 * ms, 90 * ms, 200 * ms} {
		rows(t, scripted(3), map[string]way{
			"Lock": locking, "Fair": fairly, "RLock": reading, "permit": acquiring(1), "fair permit": acquiring(1).with(redlock.Fair()),
		}, func(a *client, take way) {
			a.distance(10 * ms)
			a.done(a.get(take, redlock.Wait(wait)))
			b := a.client()
			b.get(locking)
			b.get(acquiring(1))
			a.ask(locking)
			for range 3 {
				a.is(a.err(take, redlock.Wait(wait)), redlock.ErrHeld)
			}
		})
	}
}

// A key with an empty value is free to a look, and is not to a round. The waiter slows down.
func TestWaiterThatIsWokenInVain(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		c.servers[0].put("x", "", time.Minute)
		c.is(c.err(locking, redlock.Wait(5*sec)), redlock.ErrHeld)
		c.that(len(c.rounds()) <= 100, "%d rounds in 5 s", len(c.rounds()))
	})
}

// A newcomer does not take a free name while another waits, not even in the moment between two holders.
func TestFairDoesNotBarge(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	scripted(5).play(t, func(a *client) {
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
}

// R15: readers agree on their token without a second round trip. Inspect shows them, and they keep other
// libraries out too.
func TestReadersTogether(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b := a.client()
		for i := range 3 {
			b.set(takes(time.Duration(10-4*i)*ms, 0), i) // the last node first
		}
		b.get(tryReading)
		time.Sleep(100 * ms) // it is on all nodes
		before := a.count(node.Fence) + b.count(node.Fence)
		for range 10 {
			other := b.ask(reading)
			a.get(reading)
			other.lock()
		}
		a.same("write-backs", a.count(node.Fence)+b.count(node.Fence), before)
		var values []string
		for _, r := range a.kept {
			values = append(values, r.Value())
		}
		s, err := a.Inspect(background, "x")
		a.that(err == nil && s.Held && s.Value == "" && slices.Equal(s.Readers, slices.Sorted(slices.Values(values))), "%+v, %v", s, err)
		a.that(!a.embedded.Node(0).Client().SetNX(background, "x", stranger, ttl).Val(), "who knows nothing of readers gets the key")
	})
}

// Readers that come again and again, each for 150 ms, do not starve a writer.
func TestWriterIsNotStarved(t *testing.T) {
	scripted(3).play(t, func(w *client) {
		ctx, stop := context.WithCancel(background)
		var readers sync.WaitGroup
		lockers := []*client{w.client(), w.client(), w.client()}
		for i, at := range steps(30, 5*ms) {
			readers.Go(func() {
				for time.Sleep(at); ctx.Err() == nil; {
					if k, err := reading(lockers[i%3], ctx); err == nil {
						time.Sleep(150 * ms)
						w.unlock(k)
					}
				}
			})
		}
		for range 5 {
			time.Sleep(300 * ms)
			w.start()
			k := w.get(locking)
			w.within(0, 2*heartbeat)
			time.Sleep(10 * ms)
			w.unlock(k)
		}
		stop()
		readers.Wait()
		w.clean()
	})
}
