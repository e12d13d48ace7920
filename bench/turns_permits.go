package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// This file contains the turns suite's measurements of semaphores.

func (b testbed) acquire(ctx context.Context, caller int, name string, permits int) (unlocker, error) {
	handle, err := b.locker(caller).Semaphore(name, permits).Acquire(ctx)
	return handle.Unlock, err
}

// rejectsSemaphore reports whether the library rejects a semaphore of this size with ErrConfig.
func (b testbed) rejectsSemaphore(permits int) bool {
	unlock, err := b.acquire(context.Background(), 0, uniqueName(), permits)
	if errors.Is(err, redlock.ErrConfig) {
		return true
	}
	abortOnError(err)
	abortOnError(unlock(context.Background()))
	return false
}

// permitUtilization measures the percentage of time that permits are held, with four callers per permit.
func permitUtilization(permits int, hold time.Duration) func(time.Duration) numbers {
	return func(duration time.Duration) numbers {
		return equidistant.run(func(b testbed) numbers {
			if b.rejectsSemaphore(permits) {
				return numbers{refusedKey: 1}
			}
			name := uniqueName()
			m, ctx := newMeter(permits, hold+duration/4, duration)
			var granted atomic.Int64
			work := func() {
				// Stagger the first holds. Otherwise all permits would keep changing hands at the same moment.
				share := min(granted.Add(1), int64(permits))
				select {
				case <-time.After(hold * time.Duration(share) / time.Duration(permits)):
				case <-ctx.Done():
				}
			}
			var callers sync.WaitGroup
			for i := range 4 * permits {
				lock := func(ctx context.Context) (unlocker, error) { return b.acquire(ctx, i, name, permits) }
				callers.Go(func() { m.loop(ctx, lock, work) })
			}
			callers.Wait()
			return m.numbers()
		})
	}
}

// contendedPermitRate compares the throughput of a semaphore when most clients must wait and when none must.
func contendedPermitRate(duration time.Duration) numbers {
	const permits = 10
	return loopback.run(func(b testbed) numbers {
		measureWith := func(clients int) numbers {
			name := uniqueName()
			lock := func(ctx context.Context, i int) (unlocker, error) { return b.acquire(ctx, i, name, permits) }
			return measureShortHolds(clients, permits, duration, lock)
		}
		few := measureWith(permits)
		return compareRates(measureWith(100), few)
	})
}

// largeSemaphoreCost compares a node's script time per acquire/release cycle for a large and a small semaphore. In
// both, percentHeld percent of the permits are held at all times.
func largeSemaphoreCost(percentHeld int) func(time.Duration) numbers {
	return func(duration time.Duration) numbers {
		measureWith := func(permits int) numbers {
			measure := func(b testbed) numbers {
				if b.rejectsSemaphore(permits) {
					return numbers{refusedKey: 1}
				}
				return b.rotatePermits(permits, permits*percentHeld/100, duration/2)
			}
			// The TTL is long enough to keep renewals out of the cost. A longer TTL would make the permits long locks.
			return loopback.run(measure, redlock.WithTTL(time.Minute))
		}
		large := measureWith(10_000)
		if large.has(refusedKey) {
			return large
		}
		small := measureWith(1000)
		return numbers{
			"us": large.get("us"), "base": small.get("us"), "ratio": large.get("us") / max(1, small.get("us")),
			"commands": large.get("commands"), "base_commands": small.get("commands"), "failed": large.get("failed") + small.get("failed"),
		}
	}
}

// rotatePermits acquires the number of permits given by held, and then keeps replacing the oldest with a new one for
// the duration d. It returns a node's cost per replacement. A caller that acquired and released the same permit would
// never have to search for a free one.
func (b testbed) rotatePermits(permits, held int, d time.Duration) numbers {
	name := uniqueName()
	ctx, cancel := context.WithTimeout(context.Background(), d+drainTimeout)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel()

	const fillers = 32
	oldestFirst := make(chan unlocker, held)
	var begun atomic.Int64
	failed := runConcurrently(fillers, drainTimeout, func(ctx context.Context, i int) error {
		for begun.Add(1) <= int64(held) {
			unlock, err := b.acquire(ctx, i, name, permits)
			if err != nil {
				return err
			}
			oldestFirst <- unlock
		}
		return nil
	})
	if failed > 0 {
		return failedRotation(failed)
	}

	// Each Locker keeps one more call in flight, whose permit replaces the next one that is released.
	fresh := make(chan unlocker)
	for i := range b.lockers {
		callers.Go(func() {
			for ctx.Err() == nil {
				unlock, err := b.acquire(ctx, i, name, permits)
				if err != nil {
					cancel()
					return
				}
				select {
				case fresh <- unlock:
				case <-ctx.Done():
				}
			}
		})
	}
	time.Sleep(settleTime)
	serverUsage := trackServerUsage(b.fleet)
	count := 0.0
	for began := time.Now(); count == 0 || time.Since(began) < d; count++ {
		if unlock := <-oldestFirst; unlock(ctx) != nil {
			return failedRotation(1)
		}
		select {
		case unlock := <-fresh:
			oldestFirst <- unlock
		case <-ctx.Done():
			return failedRotation(1)
		}
	}
	used := serverUsage()
	return numbers{"us": used.get("scripts_us") / count, "commands": used.get("commands") / count, "failed": 0}
}

// failedRotation is the result of a rotation that ended before its cost could be measured.
func failedRotation(failures float64) numbers {
	return numbers{"us": 0, "commands": 0, "failed": failures}
}

// servedCall records when a call began and when it returned.
type servedCall struct{ began, served time.Time }

// overtakenPermits measures how many Fair calls of 100 clients for 10 permits are overtaken by more than two round
// trips.
func overtakenPermits(duration time.Duration) numbers {
	const permits, clients = 10, 100
	return nearLockers(4).run(func(b testbed) numbers {
		b.queueOnce()
		name := uniqueName()
		m, ctx := newMeter(permits, duration/4, 2*duration)
		// Let the last calls finish after the window. Otherwise the most overtaken calls would not count.
		lastCalls := cancelledAfter(time.Until(m.to) + giveUpAfter)
		callsByClient := make([][]servedCall, clients)
		var all sync.WaitGroup
		for i := range clients {
			lock := func(context.Context) (unlocker, error) {
				began := time.Now()
				handle, err := b.locker(i).Semaphore(name, permits).Acquire(lastCalls, redlock.Fair())
				if err != nil && ctx.Err() != nil {
					m.failed.Add(1) // The meter ignores errors after its window.
				}
				callsByClient[i] = append(callsByClient[i], servedCall{began, time.Now()})
				return handle.Unlock, err
			}
			work := func() { time.Sleep(5*time.Millisecond + rand.N(10*time.Millisecond)) }
			all.Go(func() { m.loop(ctx, lock, work) })
			time.Sleep(time.Millisecond / 2)
		}
		all.Wait()
		n := m.numbers()
		n["percent"] = percentOvertaken(slices.Concat(callsByClient...), 2*shortTrip)
		return n
	})
}

// percentOvertaken returns the share of the calls for which another began later and was served earlier, each by more
// than margin.
func percentOvertaken(calls []servedCall, margin time.Duration) float64 {
	overtaken := 0
	for _, c := range calls {
		overtakes := func(other servedCall) bool {
			return other.began.Sub(c.began) > margin && c.served.Sub(other.served) > margin
		}
		if slices.ContainsFunc(calls, overtakes) {
			overtaken++
		}
	}
	return 100 * float64(overtaken) / float64(max(1, len(calls)))
}
