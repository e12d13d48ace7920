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

// The measurements of turns that are about semaphores.

func (b testbed) acquire(ctx context.Context, caller int, name string, permits int) (unlocker, error) {
	k, err := b.locker(caller).Semaphore(name, permits).Acquire(ctx)
	return k.Unlock, err
}

// refuses reports whether the library has no semaphores of this size.
func (b testbed) refuses(permits int) bool {
	unlock, err := b.acquire(context.Background(), 0, freshName(), permits)
	if errors.Is(err, redlock.ErrConfig) {
		return true
	}
	check(err)
	check(unlock(context.Background()))
	return false
}

// inUse measures for what part of the time permits are held, with four callers for each.
func inUse(permits int, hold time.Duration) func(time.Duration) numbers {
	return func(each time.Duration) numbers {
		return apart.run(func(b testbed) numbers {
			if b.refuses(permits) {
				return numbers{refusedKey: 1}
			}
			name := freshName()
			m, ctx := newMeter(permits, hold+each/4, each)
			var granted atomic.Int64
			work := func() {
				// The first holds end one after the other. With equal ones, all permits
				// would change hands at the same moment, again and again.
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

// grantsToMany compares the rate of a semaphore at which most clients wait with one at which none has to.
func grantsToMany(each time.Duration) numbers {
	const permits = 10
	return loopback.run(func(b testbed) numbers {
		with := func(clients int) numbers {
			name := freshName()
			lock := func(ctx context.Context, i int) (unlocker, error) { return b.acquire(ctx, i, name, permits) }
			return briefTurns(clients, permits, each, lock)
		}
		few := with(permits)
		return against(with(100), few)
	})
}

// costOfMany compares the time in scripts that a node needs for an acquisition and its release,
// at a large and a small semaphore. Of both, so many percent are held all the time.
func costOfMany(percentHeld int) func(time.Duration) numbers {
	return func(each time.Duration) numbers {
		with := func(permits int) numbers {
			measure := func(b testbed) numbers {
				if b.refuses(permits) {
					return numbers{refusedKey: 1}
				}
				return b.rotate(permits, permits*percentHeld/100, each/2)
			}
			// Renewals are not to count as cost. A longer TTL would make the permits long locks.
			return loopback.run(measure, redlock.WithTTL(time.Minute))
		}
		large := with(10_000)
		if large.has(refusedKey) {
			return large
		}
		small := with(1000)
		return numbers{
			"us": large.get("us"), "base": small.get("us"), "ratio": large.get("us") / max(1, small.get("us")),
			"commands": large.get("commands"), "base_commands": small.get("commands"), "failed": large.get("failed") + small.get("failed"),
		}
	}
}

// rotate takes so many permits. Then it releases the oldest for each new one, for a time, and counts what
// that costs a node. A caller that took and released the same permit would never have to search for one.
func (b testbed) rotate(permits, held int, d time.Duration) numbers {
	name := freshName()
	ctx, cancel := context.WithTimeout(context.Background(), d+patience)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel()

	const fillers = 32
	oldestFirst := make(chan unlocker, held)
	var begun atomic.Int64
	failed := atOnce(fillers, patience, func(ctx context.Context, i int) error {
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

	// Each Locker has one more call under way, whose permit is passed on when an old one has been released.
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
	time.Sleep(settling)
	since := served(b.fleet)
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
	used := since()
	return numbers{"us": used.get("scripts_us") / count, "commands": used.get("commands") / count, "failed": 0}
}

// failedRotation is the result of a rotation that ended before its cost could be measured.
func failedRotation(failures float64) numbers {
	return numbers{"us": 0, "commands": 0, "failed": failures}
}

// servedCall is when a call began, and when it returned with what it wanted.
type servedCall struct{ began, served time.Time }

// overtakenPermits measures how many Fair calls of 100 clients for 10 permits are overtaken by more than two round trips.
func overtakenPermits(each time.Duration) numbers {
	const permits, clients = 10, 100
	return nearLockers(4).run(func(b testbed) numbers {
		b.queueOnce()
		name := freshName()
		m, ctx := newMeter(permits, each/4, 2*each)
		// The last calls are served too, or those that were overtaken most would not count.
		lastCalls := cancelledAfter(time.Until(m.to) + giveUpAfter)
		callsByClient := make([][]servedCall, clients)
		var all sync.WaitGroup
		for i := range clients {
			lock := func(context.Context) (unlocker, error) {
				began := time.Now()
				k, err := b.locker(i).Semaphore(name, permits).Acquire(lastCalls, redlock.Fair())
				if err != nil && ctx.Err() != nil {
					m.failed.Add(1) // The meter excuses errors after its window.
				}
				callsByClient[i] = append(callsByClient[i], servedCall{began, time.Now()})
				return k.Unlock, err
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

// percentOvertaken returns the share of the calls for which another began later and was served earlier, each by more than margin.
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
