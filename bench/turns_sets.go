package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// This file contains the turns suite's measurements of how waiting multi-locks (sets) delay other callers.

// giveUpAfter is the timeout for calls that might otherwise wait forever.
const giveUpAfter = 3 * time.Second

// transfers measures the median wait of transfers between two of ten accounts, while a third account stays held. Every
// transfer also locks the shared names. A transfer fails if it times out although it does not need the held account.
func transfers(shared ...string) func(time.Duration) numbers {
	const accounts, interval, hold = 10, 40 * time.Millisecond, 2 * time.Millisecond
	account := func(number int) string { return fmt.Sprint("bench:account:", number) }
	return func(duration time.Duration) numbers {
		return nearLockers(2).run(func(b testbed) numbers {
			ctx, stop := context.WithCancel(context.Background())
			defer stop()
			held := must(b.lockers[0].Lock(ctx, account(0)))
			defer held.Unlock(context.Background())

			// Delays take a while to spread from the held account, so the first transfers do not count.
			warmup := int(2 * duration / interval)
			count := warmup + max(5, int(2*duration/interval))
			random := rand.New(rand.NewPCG(1, 2))
			m := &meter{capacity: math.MaxInt}
			var waits sharedSample
			var blocked, unblocked sync.WaitGroup
			for i := range count {
				pair := random.Perm(accounts)[:2]
				set := multilock.New(b.locker(i), append([]string{account(pair[0]), account(pair[1])}, shared...)...)
				if slices.Contains(pair, 0) {
					blocked.Go(func() { _, _ = lockWithin(ctx, giveUpAfter, set) })
				} else {
					unblocked.Go(func() {
						began := time.Now()
						unlock, err := lockWithin(ctx, giveUpAfter, set)
						if i >= warmup {
							waits.add(time.Since(began))
						}
						if err != nil {
							m.failed.Add(1)
							return
						}
						m.hold(func() { simulateWork(hold) }, unlock)
					})
				}
				time.Sleep(interval)
			}
			unblocked.Wait()
			stop()
			blocked.Wait()
			slices.Sort(waits.Took)
			return numbers{"median": ms(waits.Quantile(0.5)), "failed": float64(m.failed.Load())}
		})
	}
}

// sharedSample collects times from several goroutines.
type sharedSample struct {
	mu sync.Mutex
	load.Sample
}

func (s *sharedSample) add(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Took = append(s.Took, took)
}

// lockWithin locks a set under a context with a deadline.
func lockWithin(ctx context.Context, limit time.Duration, set *multilock.Set) (unlocker, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	handle, err := set.Lock(ctx)
	return handle.Unlock, err
}

// startWaitingSets starts count multi-lock calls for two names, interval apart, on all Lockers but the first. The
// returned function cancels them.
func (b testbed) startWaitingSets(count int, interval time.Duration, first, second string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var sets sync.WaitGroup
	for i := range count {
		set := multilock.New(b.lockers[1+i%(len(b.lockers)-1)], first, second)
		sets.Go(func() {
			if handle, err := set.Lock(ctx); err == nil {
				_ = handle.Unlock(context.Background())
			}
		})
		time.Sleep(interval)
	}
	return func() {
		cancel()
		sets.Wait()
	}
}

// measureWait acquires and releases a lock on the first Locker. It returns how long the call waited, and whether it
// failed.
func (b testbed) measureWait(ctx context.Context, name string) numbers {
	began := time.Now()
	handle, err := b.lockers[0].Lock(ctx, name, redlock.Wait(giveUpAfter))
	n := numbers{"longest": ms(time.Since(began)), "failed": 0}
	if err != nil || handle.Unlock(ctx) != nil {
		n["failed"] = 1
	}
	return n
}

// freeLockBehindSets measures how long a caller waits for a free lock behind 30 multi-locks, each on its own Locker.
// The multi-locks also need a second lock that stays held. The result is the worse of two cases: the wanted lock is
// free from the start, or it is released while the caller waits.
func freeLockBehindSets(duration time.Duration) numbers {
	const sets = 30
	measureWith := func(b testbed, heldFor time.Duration) numbers {
		b.queueOnce()
		ctx := context.Background()
		held, wanted := uniqueName(), uniqueName()
		blocker := must(b.lockers[0].Lock(ctx, held))
		defer blocker.Unlock(ctx)
		release := func() {}
		if heldFor > 0 {
			handle := must(b.lockers[1].Lock(ctx, wanted))
			release = func() { _ = handle.Unlock(ctx) }
		}
		stop := b.startWaitingSets(sets, shortTrip, held, wanted)
		defer stop()
		time.Sleep(10 * shortTrip) // The last set is in the queues by then.
		time.AfterFunc(heldFor, release)
		n := b.measureWait(ctx, wanted)
		n.add("longest", -ms(heldFor))
		return n
	}
	return nearLockers(1 + sets).run(func(b testbed) numbers {
		both := series{measureWith(b, 0), measureWith(b, duration/2)}
		return numbers{"longest": both.max("longest"), "failed": both.sum("failed")}
	})
}

// readerBehindSets measures how long the holder of a read lock waits for a second, free lock while two multi-locks wait
// for both. The multi-locks cannot proceed until the reader does. Their reservation of the free lock may grow with
// their wait, up to one TTL, so the TTL is short and the reader lets them wait for several TTLs.
func readerBehindSets(duration time.Duration) numbers {
	measure := func(b testbed) numbers {
		shared := must(b.lockers[0].RLock(context.Background(), nameA))
		defer shared.Unlock(context.Background())
		stop := b.startWaitingSets(2, duration/3, nameA, nameB)
		defer stop()
		time.Sleep(6 * duration)
		return b.measureWait(shared.Context(), nameB)
	}
	return nearLockers(2).run(measure, redlock.WithTTL(500*time.Millisecond))
}

// nestedLocksWithSets counts the jobs completed by six workers that need the same two locks, scaled to 8 s. One worker
// acquires the locks sequentially, and the others use a multi-lock.
func nestedLocksWithSets(duration time.Duration) numbers {
	const workers, job, scaledTo = 6, 20 * time.Millisecond, 8 * time.Second
	return nearLockers(workers).run(func(b testbed) numbers {
		m, ctx := newMeter(1, duration/2, 2*duration)
		var all sync.WaitGroup
		for i, l := range b.lockers {
			lock := func(ctx context.Context) (unlocker, error) { return setOfTwo(ctx, l, i) }
			if i == 0 {
				lock = func(ctx context.Context) (unlocker, error) { return lockNested(ctx, l) }
			}
			all.Go(func() { m.loop(ctx, lock, func() { time.Sleep(job) }) })
			time.Sleep(time.Millisecond)
		}
		all.Wait()
		n := m.numbers()
		return numbers{"jobs": n.get("rate") * scaledTo.Seconds(), "failed": n.get("failed"), violationsKey: n.get(violationsKey)}
	})
}

// lockNested locks one name, and then the other while it holds the first.
func lockNested(ctx context.Context, l *redlock.Locker) (unlocker, error) {
	outer, err := l.Lock(ctx, nameA)
	if err != nil {
		return nil, err
	}
	inner, err := l.Lock(ctx, nameB)
	if err != nil {
		return nil, errors.Join(err, outer.Unlock(context.Background()))
	}
	return func(ctx context.Context) error { return errors.Join(inner.Unlock(ctx), outer.Unlock(ctx)) }, nil
}
