package redlock_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// With four callers for each permit and holds of ten round trips, permits are hardly ever idle.
func TestPermitsStayInUse(t *testing.T) {
	const permits = 20
	each(t, scripted(3), []int{1, 4}, func(f *client, lockers int) {
		all := f.lockers(lockers)
		f.distance(3 * ms)
		var held atomic.Int64
		stop := f.looping(all, 4*permits, acquiring(permits), func() {
			f.that(held.Add(1) <= permits, "one permit too many")
			time.Sleep(60 * ms)
			held.Add(-1)
		})
		defer stop()
		time.Sleep(200 * ms)
		const samples = 400
		var sum int64
		for range samples {
			time.Sleep(ms)
			sum += held.Load()
		}
		share := float64(sum) / samples / permits
		f.that(share >= 0.8, "%.0f %% are in use", 100*share)
	})
}

// Permits that come free together go to the first waiters together, also if no message tells of them.
func TestFreePermitsGoAtOnce(t *testing.T) {
	each(t, scripted(3), []int{12, 300}, func(f *client, permits int) {
		const free = 12
		family, _ := (keyspace.Space{}).SemaphoreFamily("x")
		for slot := range permits {
			lasts := time.Hour
			if slot >= permits-free {
				lasts = 1500 * ms
			}
			for _, s := range f.servers {
				s.put(keyspace.Slot(family, slot), stranger, lasts)
			}
		}
		f.start()
		lockers := f.lockers(3)
		var waiters []*waiter
		for i := range free + 3 {
			waiters = append(waiters, lockers[i%3].ask(acquiring(permits)))
			time.Sleep(20 * ms)
		}
		waiters[0].lock()
		f.within(1500*ms, 2500*ms)
		f.start()
		for _, w := range waiters[:free] {
			w.lock()
		}
		f.within(0, 50*ms) // One after the other they would take twice that.
		for _, w := range waiters[free:] {
			w.still()
		}
	})
}

// A crowd of calls takes as many permits of a large semaphore as it needs, each its own.
func TestLargeSemaphore(t *testing.T) {
	rows(t, scripted(1, unobserved), map[string]way{
		"Acquire": acquiring(redlock.MaxPermits), "TryAcquire": tryAcquiring(redlock.MaxPermits),
	}, func(c *client, take way) {
		const calls = 150 // more than a node lists at once
		c.throng(calls, func(string) error { return c.get(take).Err() })()
		c.same("keys", len(c.embedded.Keys("x:*")), calls)
	})
}

// A crowd goes to the queues at once. If its Wait ends there, it still gets the permits that are free.
func TestShortWaitOfACrowd(t *testing.T) {
	scripted(1, unobserved).play(t, func(c *client) {
		c.distance(3 * ms)
		c.unlock(c.get(fairly)) // Now it has its subscription.
		var calls sync.WaitGroup
		var refused atomic.Int64
		for range 200 {
			calls.Go(func() {
				if k, err := acquiring(1000)(c, background, redlock.Wait(20*ms)); err == nil {
					c.must(k, nil)
				} else {
					refused.Add(1)
				}
			})
			time.Sleep(ms / 20)
		}
		calls.Wait()
		c.that(refused.Load() <= 10, "%d calls were refused", refused.Load()) // A few may lose a race too late.
	})
}

// A set of permits needs more free slots than a single permit, and the node has to list that many.
func TestManyPermitsOfALargeSemaphore(t *testing.T) {
	scripted(1, unobserved).play(t, func(c *client) {
		for _, n := range []int{40, 100} {
			c.ok(errOf(multilock.Permits(c.Semaphore("x", 1000), n).TryLock(background, redlock.Lease(ttl))))
		}
		c.ok(c.Close())
	})
}

// Two nodes fill their lists with slots that only they have free. A set finds its permits on different pages.
func TestPermitsBehindFullLists(t *testing.T) {
	scripted(3, unobserved).play(t, func(c *client) {
		const last = 2 * (protocol.MaxFreeSlotsListed + 1)
		family, _ := (keyspace.Space{}).SemaphoreFamily("x")
		for slot := 1; slot < last; slot++ {
			for i, s := range c.servers {
				if i != slot%2 {
					s.put(keyspace.Slot(family, slot), stranger, time.Hour)
				}
			}
		}
		c.ok(errOf(multilock.Permits(c.Semaphore("x", last+1), 2).TryLock(background, redlock.Lease(ttl))))
		c.ok(c.Close())
	})
}
