package main

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// This file contains the turns suite's measurements of wait times.

// request acquires a contended lock, multi-lock or permit. Callers are numbered from 0.
type request func(ctx context.Context, l *redlock.Locker, caller int, opts ...redlock.LockOption) (unlocker, error)

// The names for which requests compete.
const nameA, nameB = "bench:a", "bench:b"

func writer(always ...redlock.LockOption) request {
	return func(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
		return acquireWith(l.Lock, append(opts, always...)...)(ctx, nameA)
	}
}

func reader(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
	return acquireWith(l.RLock, opts...)(ctx, nameA)
}

func eitherName(ctx context.Context, l *redlock.Locker, caller int, opts ...redlock.LockOption) (unlocker, error) {
	return acquireWith(l.Lock, opts...)(ctx, []string{nameA, nameB}[caller%2])
}

func setOfTwo(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
	handle, err := multilock.New(l, nameA, nameB).Lock(ctx, opts...)
	return handle.Unlock, err
}

func permitOfTen(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
	handle, err := l.Semaphore(nameA, 10).Acquire(ctx, opts...)
	return handle.Unlock, err
}

func permitsOfTen(n int) request {
	return func(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
		handle, err := multilock.Permits(l.Semaphore(nameA, 10), n).Lock(ctx, opts...)
		return handle.Unlock, err
	}
}

// loopHold is how long a looping client holds its lock.
const loopHold = 5 * time.Millisecond

// longestWait measures sequential waiter requests on the first Locker, while clients on the other three repeat the
// looper request without pausing. A request fails if it waits a second longer than the measurement's duration.
func longestWait(l layout, waiter request, clients int, looper request) func(time.Duration) numbers {
	return func(duration time.Duration) numbers {
		return l.run(func(b testbed) numbers {
			ctx, stop := context.WithCancel(context.Background())
			m := &meter{capacity: math.MaxInt} // This meter counts only failures.
			var loopers sync.WaitGroup
			for i := range clients {
				lock := func(ctx context.Context) (unlocker, error) { return looper(ctx, b.lockers[1+i%3], i) }
				loopers.Go(func() { m.loop(ctx, lock, func() { time.Sleep(loopHold) }) })
				time.Sleep(roundTrip / 2) // Synchronized readers would all release at the same moment.
			}
			var longest time.Duration
			_, err := load.Run(1, duration, func(int) (time.Duration, error) {
				// Let the loops resume, and arrive at a random point in their cycle.
				time.Sleep(5*roundTrip + rand.N(2*roundTrip))
				began := time.Now()
				unlock, err := waiter(ctx, b.lockers[0], 0, redlock.Wait(time.Second+duration))
				longest = max(longest, time.Since(began))
				if err != nil {
					return 0, err
				}
				return 0, unlock(ctx)
			})
			if err != nil {
				m.failed.Add(1)
			}
			stop()
			loopers.Wait()
			return numbers{"longest": ms(longest), "failed": float64(m.failed.Load())}
		})
	}
}

// overrun measures by how many round trips calls exceed their Wait, while the first Locker holds the lock that the
// other three request. hung is the number of nodes that are suspended just before the first call, so that no Locker has
// noticed yet. A call fails if it returns early, or with anything but ErrHeld or ErrNoQuorum.
func overrun(waiter, holder request, hung int) func(time.Duration) numbers {
	return func(duration time.Duration) numbers {
		return equidistant.run(func(b testbed) numbers {
			ctx, cancel := context.WithTimeout(context.Background(), duration+drainTimeout)
			defer cancel()
			unlock := must(holder(ctx, b.lockers[0], 0))
			defer unlock(ctx)
			time.Sleep(2 * roundTrip) // The lock has reached the slowest node by then.
			for _, n := range b.fleet.Nodes()[b.fleet.Len()-hung:] {
				n.Pause()
				defer n.Resume()
			}
			var failed atomic.Int64
			late, _ := load.Run(3, duration/2, func(i int) (time.Duration, error) {
				wait := 2*roundTrip + rand.N(10*roundTrip) // The wait can expire at any stage of joining the queues.
				began := time.Now()
				_, err := waiter(ctx, b.lockers[1+i], i, redlock.Wait(wait))
				late := time.Since(began) - wait
				if late < 0 || !errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum) {
					failed.Add(1)
				}
				return late, nil
			})
			return numbers{"overrun": float64(late.Quantile(1)) / float64(roundTrip), "failed": float64(failed.Load())}
		})
	}
}

// overloadWait is the Wait option of the calls that offerLoad makes.
const overloadWait = 200 * time.Millisecond

// overload compares the throughput of a lock under six times the load that it can serve with its peak throughput, which
// is the better result of two and of eight looping clients.
func overload(duration time.Duration) numbers {
	return equidistant.run(func(b testbed) numbers {
		var looping series
		for _, clients := range []int{2, 8} {
			name := uniqueName()
			lock := func(ctx context.Context, i int) (unlocker, error) { return acquireWith(b.locker(i).Lock)(ctx, name) }
			looping = append(looping, measureShortHolds(clients, 1, duration, lock))
		}
		best := max(1, looping.max("rate"))
		return compareRates(b.offerLoad(6*best, overloadWait+duration/4, duration), looping...)
	})
}

// offerLoad requests one lock at a fixed rate, regardless of how many calls succeed. Most calls must time out, so
// errors from Lock do not count as failures.
func (b testbed) offerLoad(perSecond float64, warmup, window time.Duration) numbers {
	name := uniqueName()
	began := time.Now()
	m, ctx := newMeter(1, warmup, window)
	var calls sync.WaitGroup
	for i := 0; ctx.Err() == nil; i++ {
		calls.Go(func() {
			if handle, err := b.locker(i).Lock(ctx, name, redlock.Wait(overloadWait)); err == nil {
				m.hold(func() { simulateWork(holdTime) }, handle.Unlock)
			}
		})
		next := time.Duration(float64(i+1) / perSecond * float64(time.Second))
		time.Sleep(next - time.Since(began))
	}
	calls.Wait()
	return m.numbers()
}

// deadlinesAgainstWait compares the throughput of an overloaded lock when callers limit their wait with a context
// deadline and with Wait.
func deadlinesAgainstWait(call request) func(time.Duration) numbers {
	const limit = 300 * time.Millisecond
	withDeadline := func(ctx context.Context, l *redlock.Locker) (unlocker, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return call(ctx, l, 0)
	}
	withWait := func(ctx context.Context, l *redlock.Locker) (unlocker, error) {
		return call(ctx, l, 0, redlock.Wait(limit))
	}
	return func(duration time.Duration) numbers {
		byWait := equidistant.run(func(b testbed) numbers { return b.serveBacklog(withWait, limit, duration) })
		return equidistant.run(func(b testbed) numbers { return compareRates(b.serveBacklog(withDeadline, limit, duration), byWait) })
	}
}

// serveBacklog starts a call on the second Locker every 2 ms. The first Locker holds the lock until the oldest calls
// have timed out, and the window begins when it releases the lock. Errors from waiting calls do not count as failures.
func (b testbed) serveBacklog(lock func(context.Context, *redlock.Locker) (unlocker, error), limit, window time.Duration) numbers {
	const interval = 2 * time.Millisecond
	first := must(b.lockers[0].Lock(context.Background(), nameA))
	heldFor := limit + limit/3
	m, ctx := newMeter(1, heldFor, window)
	var calls sync.WaitGroup
	calls.Go(func() {
		time.Sleep(heldFor)
		if first.Unlock(context.Background()) != nil {
			m.failed.Add(1)
		}
	})
	for next := time.Now(); ctx.Err() == nil; time.Sleep(time.Until(next)) {
		calls.Go(func() {
			if unlock, err := lock(ctx, b.lockers[1]); err == nil {
				m.hold(func() { simulateWork(holdTime) }, unlock)
			}
		})
		next = next.Add(interval)
	}
	calls.Wait()
	return m.numbers()
}
