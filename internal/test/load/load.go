// Package load does the same over and over, and measures how long that takes. The bench
// of the command and the benchmarks beside other libraries share it.
package load

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// maxKept is how many times a Sample keeps, so that a measurement of any length needs 32 MiB.
	maxKept = 1 << 22
	// batchSize is how many times a worker collects by itself, since a mutex for each would slow the workers down.
	batchSize = 4096
)

// Sample is how long many runs took.
type Sample struct {
	Took []time.Duration // sorted; a random choice if there were millions of runs
	Span time.Duration   // from the first run to the end of the last

	omitted int64         // the runs that Took lacks
	longest time.Duration // of all runs, also of those omitted
}

// add records runs by reservoir sampling, so each has the same chance to be among the limit that are kept.
func (s *Sample) add(limit int, times ...time.Duration) {
	for _, took := range times {
		s.longest = max(s.longest, took)
		if len(s.Took) < limit {
			s.Took = append(s.Took, took)
			continue
		}
		s.omitted++
		if i := rand.Int64N(s.Runs()); i < int64(limit) {
			s.Took[i] = took
		}
	}
}

// Runs is the number of runs.
func (s Sample) Runs() int64 { return int64(len(s.Took)) + s.omitted }

// Quantile returns the time that the part q of all runs kept to. It is 0 without any run.
func (s Sample) Quantile(q float64) time.Duration {
	if len(s.Took) == 0 {
		return 0
	}
	if q == 1 && s.omitted > 0 {
		return s.longest
	}
	return s.Took[min(int(q*float64(len(s.Took))), len(s.Took)-1)]
}

// PerSecond is the number of runs per second.
func (s Sample) PerSecond() float64 { return float64(s.Runs()) / s.Span.Seconds() }

// Run has workers do the same for a time d, and at least once each. do returns the time
// that counts. A worker ends at its first error, and Run returns the first of all.
func Run(workers int, d time.Duration, do func(worker int) (time.Duration, error)) (s Sample, first error) {
	var mu sync.Mutex
	var running sync.WaitGroup
	began := time.Now()
	for i := range workers {
		running.Go(func() {
			var own []time.Duration
			var err error
			for more := true; more; more = err == nil && time.Since(began) < d {
				var took time.Duration
				if took, err = do(i); err == nil {
					own = append(own, took)
				}
				if len(own) == batchSize {
					mu.Lock()
					s.add(maxKept, own...)
					mu.Unlock()
					own = own[:0]
				}
			}
			mu.Lock()
			defer mu.Unlock()
			s.add(maxKept, own...)
			first = cmp.Or(first, err)
		})
	}
	running.Wait()
	s.Span = time.Since(began)
	slices.Sort(s.Took)
	return s, first
}

// Lock takes a lock, and returns the function that releases it.
type Lock func(ctx context.Context) (unlock func(context.Context) error, err error)

// HandOver has two take turns on one lock for a time d, and at least once. It measures
// from the call of unlock until the other one, who waits meanwhile, has the lock. hold
// returns how long a turn lasts.
func HandOver(ctx context.Context, two [2]Lock, d time.Duration, hold func() time.Duration) (s Sample, err error) {
	began := time.Now()
	unlock, lockErr := two[0](ctx)
	for next := 1; cmp.Or(err, lockErr) == nil && (s.Took == nil || time.Since(began) < d); next = 1 - next {
		release, got := unlock, make(chan time.Time)
		go func() {
			unlock, lockErr = two[next](ctx)
			got <- time.Now()
		}()
		time.Sleep(hold())
		from := time.Now()
		err = release(ctx)
		if at := <-got; lockErr == nil {
			s.add(maxKept, at.Sub(from))
		}
	}
	if lockErr == nil {
		lockErr = unlock(ctx)
	}
	s.Span = time.Since(began)
	slices.Sort(s.Took)
	return s, cmp.Or(err, lockErr)
}
