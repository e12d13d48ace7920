package redlock_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// With four callers for each permit and holds of ten round trips, permits are hardly ever idle.
func TestPermitsStayInUse(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	const permits = 20
	forEachValue(t, embeddedNodes(3), []int{1, 4}, func(f *client, lockers int) {
		all := f.newDirectClients(lockers)
		f.setServerLatency(3 * ms)
		var held atomic.Int64
		stop := f.startLockLoops(all, 4*permits, acquirePermit(permits), func() {
			f.assertTrue(held.Add(1) <= permits, "one permit too many")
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
		f.assertTrue(share >= 0.8, "%.0f %% are in use", 100*share)
	})
}

// Permits that expire together go to the first waiters concurrently, although no message announces the expiry.
func TestExpiredPermitsAreGrantedConcurrently(t *testing.T) {
	forEachValue(t, embeddedNodes(3), []int{12, 300}, func(f *client, permits int) {
		const free = 12
		family, _ := (keyspace.Space{}).SemaphoreFamily("x")
		for slot := range permits {
			lasts := time.Hour
			if slot >= permits-free {
				lasts = 1500 * ms
			}
			for _, s := range f.servers {
				s.put(keyspace.Slot(family, slot), foreignValue, lasts)
			}
		}
		f.resetStopwatch()
		lockers := f.newDirectClients(3)
		var waiters []*waiter
		for i := range free + 3 {
			waiters = append(waiters, lockers[i%3].startAcquire(acquirePermit(permits)))
			time.Sleep(20 * ms)
		}
		waiters[0].waitForLock()
		f.assertElapsedBetween(1500*ms, 2500*ms)
		f.resetStopwatch()
		for _, w := range waiters[:free] {
			w.waitForLock()
		}
		f.assertElapsedBetween(0, 50*ms) // One after the other they would take twice that.
		for _, w := range waiters[free:] {
			w.requireWaiting()
		}
	})
}

// Many concurrent calls each acquire a distinct permit of a large semaphore.
func TestLargeSemaphore(t *testing.T) {
	forEachCase(t, embeddedNodes(1, withoutObserver), map[string]acquireFunc{
		"Acquire": acquirePermit(redlock.MaxPermits), "TryAcquire": tryAcquirePermit(redlock.MaxPermits),
	}, func(c *client, acquire acquireFunc) {
		const calls = 150 // This is more than one page of a listing.
		c.startCallers(calls, c.acquireAndKeep(acquire))()
		c.assertEqual("keys", len(c.embedded.Keys("x:*")), calls)
	})
}

// Calls with a short Wait must get the free permits, even if many of them guess wrong at the same time.
func TestBurstWithShortWaitGetsFreePermits(t *testing.T) {
	heldSlots := map[string]int{"all slots are free": 0, "the guessed half is held": 500}
	forEachCase(t, embeddedNodes(1, withoutObserver), heldSlots, func(c *client, held int) {
		c.keep(c.mustAcquire(acquirePermit(1000)))
		family, lastGuess, _ := keyspace.ParseSlot(c.sentRequests(protocol.OpAcquire)[0].Key)
		for i := range held {
			c.servers[0].put(keyspace.Slot(family, (lastGuess+1+i)%1000), foreignValue, time.Hour)
		}
		time.Sleep(sec)
		c.setServerLatency(3 * ms)
		c.subscribeByWaiting()
		var calls sync.WaitGroup
		var refused atomic.Int64
		for range 200 {
			calls.Go(func() {
				if lock, err := acquirePermit(1000)(c, background, redlock.Wait(20*ms)); err == nil {
					c.keep(lock)
				} else {
					refused.Add(1)
				}
			})
			time.Sleep(ms / 20)
		}
		calls.Wait()
		c.assertTrue(refused.Load() <= 10, "%d calls were refused", refused.Load()) // A few may lose a race too late.
	})
}

// A request for several permits needs more free slots than a single permit, and the node has to list that many.
func TestManyPermitsOfALargeSemaphore(t *testing.T) {
	embeddedNodes(1, withoutObserver).run(t, func(c *client) {
		for _, n := range []int{40, 100} {
			c.assertNoError(errOf(multilock.Permits(c.Semaphore("x", 1000), n).TryLock(background, redlock.Lease(defaultTTL))))
		}
	})
}

// Two nodes fill their lists with slots that only they have free. A multi-lock finds its permits on different pages.
func TestPermitsAreFoundOnLaterListingPages(t *testing.T) {
	embeddedNodes(3, withoutObserver).run(t, func(c *client) {
		const last = 2 * (protocol.MaxFreeSlotsListed + 1)
		family, _ := (keyspace.Space{}).SemaphoreFamily("x")
		for slot := 1; slot < last; slot++ {
			for i, s := range c.servers {
				if i != slot%2 {
					s.put(keyspace.Slot(family, slot), foreignValue, time.Hour)
				}
			}
		}
		c.assertNoError(errOf(multilock.Permits(c.Semaphore("x", last+1), 2).TryLock(background, redlock.Lease(defaultTTL))))
	})
}

func TestPermitsValidatesItsSemaphoreAndOptions(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.assertErrorIs(errOf(multilock.Permits(nil, 1).Lock(background)), redlock.ErrConfig)
		c.assertErrorIs(errOf(multilock.Permits(c.Semaphore("x", 3), 2).Lock(background, redlock.Wait(-1))), redlock.ErrConfig)
		c.assertErrorIs(errOf(multilock.Permits(c.Semaphore("", 3), 2).TryLock(background)), redlock.ErrConfig)
		c.assertEqual("requests", c.totalRequests(), 0)
	})
}

func TestMultiLockOfOnePermitTakesAReleasedSlotWithoutAListing(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		for range 2 {
			set, err := multilock.Permits(c.Semaphore("x", 3), 1).TryLock(background)
			if err != nil {
				c.Fatal(err)
			}
			c.assertNoError(set.Unlock(background))
			time.Sleep(20 * ms)
		}
		c.assertEqual("listings", c.broadcastCount(protocol.OpSlots), 0)
		rounds := c.sentRequests(protocol.OpAcquire, node0)
		c.assertEqual("rounds", len(rounds), 2)
		c.assertEqual("the second slot", rounds[1].Key, rounds[0].Key)
	})
}

func TestValueOfAPermitIsRefusedOnlyUnderTheNameOfItsSemaphore(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		permit := c.mustAcquire(tryAcquirePermit(2))
		c.assertErrorIs(c.Release(background, "x", permit.Value()), redlock.ErrConfig)
		err := c.Release(background, "y", permit.Value())
		c.assertTrue(err != nil && !errors.Is(err, redlock.ErrConfig), "under another name, the error is %v", err)
		c.unlockAndAssertClean(permit)
	})
}
