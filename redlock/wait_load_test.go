package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// These tests check throughput and wait times when many Lockers compete (R13, R14).

// Several calls time out in each round trip, and each Locker has too few calls to notice the overload from its own
// timeouts. The lock must still reach 80% of its maximum throughput, whichever way the calls limit their wait.
// With Wait, the throughput depends on detectLongLine. With a deadline, either detectLongLine or demotion maintains it.
func TestOverloadFromManyLockersKeepsItsThroughput(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	const trip, limit, backlogTime, span = 40 * ms, sec, 1300 * ms, 2 * sec
	forEachCase(t, embeddedNodes(1), map[string]func(*client) (*redlock.Lock, error){
		"Wait": func(c *client) (*redlock.Lock, error) { return blockingLock(c, background, redlock.Wait(limit)) },
		"deadline": func(c *client) (*redlock.Lock, error) {
			ctx, cancel := context.WithTimeout(background, limit)
			defer cancel()
			return blockingLock(c, ctx)
		},
	}, func(f *client, acquire func(*client) (*redlock.Lock, error)) {
		lockers := f.newDirectClients(50)
		first := f.mustAcquire(blockingLock)
		f.setServerLatency(trip / 2)
		f.resetStopwatch()
		unlocked := startCallAfter(backlogTime, first.Unlock)
		random := rand.New(rand.NewPCG(1, 2))
		var served atomic.Int64
		var calls sync.WaitGroup
		for f.elapsed() < backlogTime+span {
			c := lockers[random.IntN(len(lockers))]
			calls.Go(func() {
				if lock, err := acquire(c); err == nil {
					served.Add(1)
					f.unlock(lock)
				}
			})
			time.Sleep(time.Duration(random.ExpFloat64() * float64(6*ms)))
		}
		const best = int64(span / trip)
		f.assertTrue(served.Load() >= best*4/5, "%d calls were served, of at best %d", served.Load(), best)
		calls.Wait()
		f.assertNoError(unlocked())
	})
}

// A multi-lock needs several round trips once its turn has come. If turns went to calls that are about to reach their
// deadline, none would succeed. About 100 calls can be served, whichever way they limit their wait.
func TestOverloadedMultiLockKeepsItsThroughput(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	const trip, limit, backlogTime, span = 6 * ms, 300 * ms, 400 * ms, sec
	countServed := func(acquire func(*client) (unlocker, error)) int64 {
		var served atomic.Int64
		embeddedNodes(1).run(t, func(f *client) {
			c := f.newDirectClient()
			first := f.mustAcquire(blockingLock)
			f.setServerLatency(trip / 2)
			f.resetStopwatch()
			unlocked := startCallAfter(backlogTime, first.Unlock)
			var calls sync.WaitGroup
			for f.elapsed() < backlogTime+span {
				calls.Go(func() {
					if set, err := acquire(c); err == nil {
						served.Add(1)
						f.assertNoError(set.Unlock(background))
					}
				})
				time.Sleep(2 * ms)
			}
			calls.Wait()
			f.assertNoError(unlocked())
		})
		return served.Load()
	}
	withWait := countServed(func(c *client) (unlocker, error) { return multiLockXAndY(c, redlock.Wait(limit)) })
	withDeadline := countServed(func(c *client) (unlocker, error) {
		ctx, cancel := context.WithTimeout(background, limit)
		defer cancel()
		return multilock.New(c.Locker, "x", "y").Lock(ctx)
	})
	if min(withWait, withDeadline) < 80 {
		t.Errorf("%d calls with Wait and %d with a deadline were served, want at least 80 each", withWait, withDeadline)
	}
}

// Each transfer locks two of ten accounts, and one account stays locked. The transfers that wait for that account must
// not hold up the others, even if every transfer also locks a common account.
func TestBlockedMultiLocksDoNotDelayOthers(t *testing.T) {
	forEachCase(t, embeddedNodes(1), map[string][]string{"two accounts": nil, "and a common one": {"fees"}}, func(f *client, common []string) {
		lockers := f.newDirectClients(2)
		f.keep(f.mustLock(f.Lock(background, "0")))
		ctx, cancel := context.WithCancel(background)
		var blocked sync.WaitGroup
		defer blocked.Wait()
		defer cancel()
		random := rand.New(rand.NewPCG(1, 2))
		var longest time.Duration
		for i := range 40 {
			pair := random.Perm(10)[:2]
			set := multilock.New(lockers[i%2].Locker, append([]string{fmt.Sprint(pair[0]), fmt.Sprint(pair[1])}, common...)...)
			if slices.Contains(pair, 0) {
				blocked.Go(func() { f.assertErrorIs(errOf(set.Lock(ctx)), context.Canceled, redlock.ErrHeld) })
			} else {
				f.resetStopwatch()
				f.assertNoError(set.Do(ctx, func(context.Context, *multilock.Lock) error { return nil }, redlock.Wait(sec)))
				longest = max(longest, f.elapsed())
			}
			time.Sleep(20 * ms)
		}
		f.assertTrue(longest <= 50*ms, "a transfer took %v", longest)
	})
}

// Thirty multi-locks on separate Lockers wait for "x", which stays held, and for "y". Their reservations of "y" must not
// add up.
func TestReleasedLockIsAcquiredBehindManyMultiLocks(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		c.keep(c.mustAcquire(blockingLock))
		lockY := acquireNamed("y", (*redlock.Locker).Lock)
		y := c.mustAcquire(lockY)
		var sets sync.WaitGroup
		defer sets.Wait()
		for _, other := range c.newDirectClients(30) {
			sets.Go(func() { c.assertErrorIs(errOf(multiLockXAndY(other, redlock.Wait(sec))), redlock.ErrHeld) })
			time.Sleep(2 * ms)
		}
		pending := c.newDirectClient().startAcquire(lockY)
		time.Sleep(200 * ms)
		c.resetStopwatch()
		c.unlock(y)
		y = pending.waitForLock()
		c.assertElapsedBetween(0, 150*ms)
		c.unlock(y)
	})
}

// Six workers need "x" and "y". One acquires them in sequence, so it holds "x" while it waits behind the multi-locks of
// the other five. The workers must still finish half of the possible jobs.
func TestNestedLocksAlongsideMultiLocks(t *testing.T) {
	embeddedNodes(1).run(t, func(f *client) {
		const job, span = 20 * ms, sec
		var jobs atomic.Int64
		work := func() {
			time.Sleep(job)
			jobs.Add(1)
		}
		var workers sync.WaitGroup
		f.resetStopwatch()
		for _, c := range f.newDirectClients(5) {
			workers.Go(func() {
				for f.elapsed() < span {
					f.assertNoError(multilock.New(c.Locker, "x", "y").Do(background, func(context.Context, *multilock.Lock) error {
						work()
						return nil
					}))
				}
			})
			time.Sleep(ms)
		}
		for f.elapsed() < span {
			x := f.mustAcquire(blockingLock)
			y := f.mustAcquire(acquireNamed("y", (*redlock.Locker).Lock))
			work()
			f.unlock(y)
			f.unlock(x)
		}
		workers.Wait()
		possible := int64(f.elapsed() / job)
		f.assertTrue(jobs.Load() >= possible/2, "%d of %d possible jobs were finished", jobs.Load(), possible)
	})
}
