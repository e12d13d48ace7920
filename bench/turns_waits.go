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

// The measurements of turns that are about how long a call waits.

// request is a call for something that others on its testbed want too. Callers are numbered from 0.
type request func(ctx context.Context, l *redlock.Locker, caller int, opts ...redlock.LockOption) (unlocker, error)

// The names for which requests compete.
const nameA, nameB = "bench:a", "bench:b"

func writer(always ...redlock.LockOption) request {
	return func(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
		return by(l.Lock, append(opts, always...)...)(ctx, nameA)
	}
}

func reader(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
	return by(l.RLock, opts...)(ctx, nameA)
}

func eitherName(ctx context.Context, l *redlock.Locker, caller int, opts ...redlock.LockOption) (unlocker, error) {
	return by(l.Lock, opts...)(ctx, []string{nameA, nameB}[caller%2])
}

func setOfTwo(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
	k, err := multilock.New(l, nameA, nameB).Lock(ctx, opts...)
	return k.Unlock, err
}

func permitOfTen(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
	k, err := l.Semaphore(nameA, 10).Acquire(ctx, opts...)
	return k.Unlock, err
}

func permitsOfTen(n int) request {
	return func(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (unlocker, error) {
		k, err := multilock.Permits(l.Semaphore(nameA, 10), n).Lock(ctx, opts...)
		return k.Unlock, err
	}
}

// loopHold is how long a client that loops keeps what it gets.
const loopHold = 5 * time.Millisecond

// longestWait has the first Locker make one request after the other, while so many clients of
// the other three loop without a pause. A request has failed if it waits for a second longer than the measurement lasts.
func longestWait(l layout, waiter request, clients int, looper request) func(time.Duration) numbers {
	return func(each time.Duration) numbers {
		return l.run(func(b testbed) numbers {
			ctx, stop := context.WithCancel(context.Background())
			m := &meter{room: math.MaxInt} // It counts only failures, and no holder too many.
			var loopers sync.WaitGroup
			for i := range clients {
				lock := func(ctx context.Context) (unlocker, error) { return looper(ctx, b.lockers[1+i%3], i) }
				loopers.Go(func() { m.loop(ctx, lock, func() { time.Sleep(loopHold) }) })
				time.Sleep(roundTrip / 2) // Readers in step would all be gone at the same moment.
			}
			var longest time.Duration
			_, err := load.Run(1, each, func(int) (time.Duration, error) {
				time.Sleep(5*roundTrip + rand.N(2*roundTrip)) // The loops get going again, and are met at any point.
				began := time.Now()
				unlock, err := waiter(ctx, b.lockers[0], 0, redlock.Wait(time.Second+each))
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

// overrun measures by how many round trips calls outlast their Wait, while the first Locker holds what the
// other three want. So many nodes hang from just before the first call, when no Locker knows of it yet.
// A call has failed if it ends early, or with anything but ErrHeld or ErrNoQuorum.
func overrun(waiter, holder request, hung int) func(time.Duration) numbers {
	return func(each time.Duration) numbers {
		return apart.run(func(b testbed) numbers {
			ctx, cancel := context.WithTimeout(context.Background(), each+patience)
			defer cancel()
			unlock := must(holder(ctx, b.lockers[0], 0))
			defer unlock(ctx)
			time.Sleep(2 * roundTrip) // The last node has it too by then.
			for _, n := range b.fleet.Nodes()[b.fleet.Len()-hung:] {
				n.Pause()
				defer n.Resume()
			}
			var failed atomic.Int64
			late, _ := load.Run(3, each/2, func(i int) (time.Duration, error) {
				wait := 2*roundTrip + rand.N(10*roundTrip) // It is to end at every step of the way into the queues.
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

// overloadWait is the Wait of the calls that come at a fixed rate.
const overloadWait = 200 * time.Millisecond

// overload compares the rate of a name that is offered six times what it can serve with its best rate:
// that of two or of eight clients that loop.
func overload(each time.Duration) numbers {
	return apart.run(func(b testbed) numbers {
		var looping series
		for _, clients := range []int{2, 8} {
			name := freshName()
			lock := func(ctx context.Context, i int) (unlocker, error) { return by(b.locker(i).Lock)(ctx, name) }
			looping = append(looping, briefTurns(clients, 1, each, lock))
		}
		best := max(1, looping.max("rate"))
		return against(b.offer(6*best, overloadWait+each/4, each), looping...)
	})
}

// offer makes so many calls for one name per second, however many are served.
// Most of them have to give up, so no error of Lock counts as a failure.
func (b testbed) offer(perSecond float64, warmup, window time.Duration) numbers {
	name := freshName()
	began := time.Now()
	m, ctx := newMeter(1, warmup, window)
	var calls sync.WaitGroup
	for i := 0; ctx.Err() == nil; i++ {
		calls.Go(func() {
			if k, err := b.locker(i).Lock(ctx, name, redlock.Wait(overloadWait)); err == nil {
				m.hold(func() { use(holdTime) }, k.Unlock)
			}
		})
		next := time.Duration(float64(i+1) / perSecond * float64(time.Second))
		time.Sleep(next - time.Since(began))
	}
	calls.Wait()
	return m.numbers()
}

// deadlinesAgainstWait compares the rates of an overloaded name whose callers limit their wait in two ways: by the
// deadline of a context, and by Wait.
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
	return func(each time.Duration) numbers {
		byWait := apart.run(func(b testbed) numbers { return b.serveBacklog(withWait, limit, each) })
		return apart.run(func(b testbed) numbers { return against(b.serveBacklog(withDeadline, limit, each), byWait) })
	}
}

// serveBacklog has the second Locker make a call every 2 ms. The first Locker holds the name until the oldest calls
// have reached their limit, and the window begins with its release. No error of a call counts as a failure.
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
				m.hold(func() { use(holdTime) }, unlock)
			}
		})
		next = next.Add(interval)
	}
	calls.Wait()
	return m.numbers()
}
