package redlock_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// These tests check when a missed deadline moves waiters to the back of the queue.

// The first call times out at 1 s, when the second has waited long and the third has not. The third call goes first
// only if the deadline of the second is that of its context. Each call has a Locker of its own.
func TestCallWithLittleTimeLeftIsServedLastAfterAMissedDeadline(t *testing.T) {
	type row struct {
		opts     []redlock.LockOption
		deadline time.Duration
		want     string
	}
	forEachCase(t, embeddedNodes(3), map[string]row{
		"a deadline":               {nil, sec, "third second"},
		"a deadline before a Wait": {[]redlock.LockOption{redlock.Wait(2 * sec)}, sec, "third second"},
		"a Wait before a deadline": {[]redlock.LockOption{redlock.Wait(sec)}, 2 * sec, "second third"},
		"Fair":                     {[]redlock.LockOption{redlock.Fair()}, sec, "second third"},
	}, func(f *client, r row) {
		held := f.mustAcquire(blockingLock)
		lockers := f.newDirectClients(3)
		served := make(chan string, 3)
		var calls sync.WaitGroup
		start := func(c *client, name string, deadline time.Duration, opts ...redlock.LockOption) {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(background, deadline)
				defer cancel()
				if lock, err := blockingLock(c, ctx, opts...); err == nil {
					served <- name
					f.unlock(lock)
				}
			})
			time.Sleep(450 * ms)
		}
		start(lockers[0], "first", sec)
		start(lockers[1], "second", r.deadline, r.opts...)
		start(lockers[2], "third", sec)
		f.unlock(held)
		calls.Wait()
		close(served)
		var order []string
		for name := range served {
			order = append(order, name)
		}
		f.assertTrue(strings.Join(order, " ") == r.want, "the calls were served in the order %v", order)
	})
}

// Requests arrive evenly, faster than they can be served. Without demotion each would acquire shortly before its deadline,
// so none would finish its work and none would time out in the queue.
func TestEvenOverloadFinishesWork(t *testing.T) {
	const warmUp, span = 6 * sec, 4 * sec
	type row struct {
		acquire                  acquireFunc
		lockers                  int
		interval, work, rollback time.Duration
	}
	forEachCase(t, embeddedNodes(1), map[string]row{
		"four times too many": {blockingLock, 3, 50 * ms, 200 * ms, 0},
		"a permit":            {acquirePermit(1), 3, 50 * ms, 200 * ms, 0},
		"20% too many":        {blockingLock, 1, 100 * ms, 120 * ms, 0},
		"a rollback":          {blockingLock, 1, 100 * ms, 200 * ms, 25 * ms},
		"fifty Lockers":       {blockingLock, 50, 100 * ms, 200 * ms, 5 * ms},
	}, func(f *client, r row) {
		lockers := f.newDirectClients(r.lockers)
		var finished atomic.Int64
		var calls sync.WaitGroup
		f.resetStopwatch()
		for i := 0; f.elapsed() < warmUp+span; i++ {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(background, sec)
				defer cancel()
				lock, err := r.acquire(lockers[i%len(lockers)], ctx)
				if err != nil {
					return
				}
				defer f.unlock(lock)
				select {
				case <-time.After(r.work):
					if f.elapsed() >= warmUp && f.elapsed() < warmUp+span {
						finished.Add(1)
					}
				case <-ctx.Done():
					time.Sleep(r.rollback)
				}
			})
			time.Sleep(r.interval)
		}
		calls.Wait()
		possible := int64(span / r.work)
		f.assertTrue(finished.Load() >= possible*8/10, "%d of %d possible requests finished", finished.Load(), possible)
	})
}

// As in the previous test, but each cancelled request takes 40 ms to roll back. Only the error that its function returns
// to Do shows that the deadline has ended the work.
func TestEvenOverloadFinishesWorkDespiteSlowCleanup(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		var finished atomic.Int64
		work := func(ctx context.Context, _ *redlock.Lock) error {
			select {
			case <-time.After(200 * ms):
				finished.Add(1)
				return nil
			case <-ctx.Done():
				time.Sleep(40 * ms)
				return ctx.Err()
			}
		}
		var calls sync.WaitGroup
		for range 80 {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(background, sec)
				defer cancel()
				_ = c.Do(ctx, "x", work)
			})
			time.Sleep(50 * ms)
		}
		calls.Wait()
		c.assertTrue(finished.Load() >= 18, "%d requests finished in 4 s", finished.Load())
	})
}

// Five workers take turns, with a context that limits only the wait. Each happens to unlock just after the deadline of
// that context. This must not count as a missed deadline.
func TestUnlockJustAfterAnUnusedDeadlineDemotesNoCall(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		var workers sync.WaitGroup
		for range 5 {
			workers.Go(func() {
				for range 4 {
					ctx, cancel := context.WithTimeout(background, sec)
					lock, err := blockingLock(c, ctx)
					c.assertNoError(err)
					if err == nil {
						time.Sleep(200 * ms)
						c.unlock(lock)
					}
					cancel()
				}
			})
		}
		workers.Wait()
	})
}

// Twenty workers take turns, so each acquires just before its deadline and unlocks just after it. That would count as a
// missed deadline if they did not cancel their contexts first.
func TestUnlockAtTheDeadlineOfACancelledContextDemotesNoCall(t *testing.T) {
	const workerCount, cycle = 20, 1001 * ms
	synctest.Test(t, func(t *testing.T) {
		locker := redlocktest.New(t, 1, redlocktest.Piped()).Locker(t)
		var workers sync.WaitGroup
		for range workerCount {
			workers.Go(func() {
				for range 4 {
					ctx, cancel := context.WithTimeout(background, sec)
					lock, err := locker.Lock(ctx, "x")
					cancel()
					if err != nil {
						t.Error(err)
						return
					}
					time.Sleep(cycle / workerCount)
					_ = lock.Unlock(background)
				}
			})
		}
		workers.Wait()
	})
}
