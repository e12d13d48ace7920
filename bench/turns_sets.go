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

// The measurements of turns that are about what waiting sets cost other callers.

// giveUpAfter ends the calls that a library would leave waiting for ever.
const giveUpAfter = 3 * time.Second

// transfers measures the median wait of transfers between two of ten accounts, while a third account stays held.
// Every transfer also locks the shared names. One has failed if it does not touch the held account and is not served.
func transfers(shared ...string) func(time.Duration) numbers {
	const accounts, interval, hold = 10, 40 * time.Millisecond, 2 * time.Millisecond
	account := func(number int) string { return fmt.Sprint("bench:account:", number) }
	return func(each time.Duration) numbers {
		return nearLockers(2).run(func(b testbed) numbers {
			ctx, stop := context.WithCancel(context.Background())
			defer stop()
			held := must(b.lockers[0].Lock(ctx, account(0)))
			defer held.Unlock(context.Background())

			// Delays take a while to spread from the held account, so the first transfers do not count.
			warmup := int(2 * each / interval)
			count := warmup + max(5, int(2*each/interval))
			random := rand.New(rand.NewPCG(1, 2))
			m := &meter{room: math.MaxInt}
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
						m.hold(func() { use(hold) }, unlock)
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
	k, err := set.Lock(ctx)
	return k.Unlock, err
}

// startWaitingSets has so many sets wait for two names, one after the other and on all Lockers but the first.
// The function that it returns ends them.
func (b testbed) startWaitingSets(count int, interval time.Duration, first, second string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var sets sync.WaitGroup
	for i := range count {
		set := multilock.New(b.lockers[1+i%(len(b.lockers)-1)], first, second)
		sets.Go(func() {
			if k, err := set.Lock(ctx); err == nil {
				_ = k.Unlock(context.Background())
			}
		})
		time.Sleep(interval)
	}
	return func() {
		cancel()
		sets.Wait()
	}
}

// waitFor has the first Locker take and release a name. It returns how long the call waited, and whether it failed.
func (b testbed) waitFor(ctx context.Context, name string) numbers {
	began := time.Now()
	k, err := b.lockers[0].Lock(ctx, name, redlock.Wait(giveUpAfter))
	n := numbers{"longest": ms(time.Since(began)), "failed": 0}
	if err != nil || k.Unlock(ctx) != nil {
		n["failed"] = 1
	}
	return n
}

// freeNameBehindSets measures how long a name stays free for a caller that came after 30 sets, each of which has its own
// Locker. The sets also want a name that stays held. The figure is the worse of two: the wanted name was free all along,
// or it is released while the caller waits.
func freeNameBehindSets(each time.Duration) numbers {
	const sets = 30
	with := func(b testbed, heldFor time.Duration) numbers {
		b.queueOnce()
		ctx := context.Background()
		held, wanted := freshName(), freshName()
		blocker := must(b.lockers[0].Lock(ctx, held))
		defer blocker.Unlock(ctx)
		release := func() {}
		if heldFor > 0 {
			k := must(b.lockers[1].Lock(ctx, wanted))
			release = func() { _ = k.Unlock(ctx) }
		}
		stop := b.startWaitingSets(sets, shortTrip, held, wanted)
		defer stop()
		time.Sleep(10 * shortTrip) // The last set is in the queues by then.
		time.AfterFunc(heldFor, release)
		n := b.waitFor(ctx, wanted)
		n.add("longest", -ms(heldFor))
		return n
	}
	return nearLockers(1 + sets).run(func(b testbed) numbers {
		both := series{with(b, 0), with(b, each/2)}
		return numbers{"longest": both.max("longest"), "failed": both.sum("failed")}
	})
}

// readerBehindSets measures how long a reader of one name waits for a second, free name, while two sets wait for both.
// The sets cannot be served before the reader is. What they reserve may grow with their wait, up to a TTL, so the TTL is
// short and the reader lets them wait for several.
func readerBehindSets(each time.Duration) numbers {
	measure := func(b testbed) numbers {
		shared := must(b.lockers[0].RLock(context.Background(), nameA))
		defer shared.Unlock(context.Background())
		stop := b.startWaitingSets(2, each/3, nameA, nameB)
		defer stop()
		time.Sleep(6 * each)
		return b.waitFor(shared.Context(), nameB)
	}
	return nearLockers(2).run(measure, redlock.WithTTL(500*time.Millisecond))
}

// nestedBesideSets counts the jobs of six workers that need the same two names, scaled to 8 s. One worker locks the
// names one after the other, and the others lock them as a set.
func nestedBesideSets(each time.Duration) numbers {
	const workers, job, scaledTo = 6, 20 * time.Millisecond, 8 * time.Second
	return nearLockers(workers).run(func(b testbed) numbers {
		m, ctx := newMeter(1, each/2, 2*each)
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
		return numbers{"jobs": n.get("rate") * scaledTo.Seconds(), "failed": n.get("failed"), surplusKey: n.get(surplusKey)}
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
