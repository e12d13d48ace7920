// Package load runs an operation repeatedly and measures its latency and throughput. It is shared by the redlock bench
// command and the benchmarks that compare libraries.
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
	// maxKept is the number of latencies that a Sample keeps, which limits its size to 32 MiB.
	maxKept = 1 << 22
	// batchSize is the number of latencies that a worker buffers. Locking a mutex for each would slow the workers down.
	batchSize = 4096
)

// Sample holds the latencies of many runs of an operation.
type Sample struct {
	Took []time.Duration // sorted latencies; a random subset if there were more than maxKept runs
	Span time.Duration   // from the start of the first run to the end of the last

	omitted int64         // the number of runs that are not in Took
	longest time.Duration // the maximum latency, including omitted runs
}

// add records latencies and keeps at most limit of them. Reservoir sampling gives each the same chance to be kept.
func (s *Sample) add(limit int, latencies ...time.Duration) {
	for _, took := range latencies {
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

// Runs returns the number of runs.
func (s Sample) Runs() int64 { return int64(len(s.Took)) + s.omitted }

// Quantile returns the q-quantile of the latencies, or 0 for an empty sample.
func (s Sample) Quantile(q float64) time.Duration {
	if len(s.Took) == 0 {
		return 0
	}
	if q == 1 && s.omitted > 0 {
		return s.longest
	}
	return s.Took[min(int(q*float64(len(s.Took))), len(s.Took)-1)]
}

// PerSecond returns the number of runs per second.
func (s Sample) PerSecond() float64 { return float64(s.Runs()) / s.Span.Seconds() }

// Run calls operation in a loop from concurrent workers for the duration d, and at least once per worker. operation
// returns the latency to record. A worker stops at its first error, and Run returns the first error of any worker.
func Run(workers int, d time.Duration, operation func(worker int) (time.Duration, error)) (s Sample, firstErr error) {
	var mu sync.Mutex
	var running sync.WaitGroup
	began := time.Now()
	for i := range workers {
		running.Go(func() {
			var batch []time.Duration
			var err error
			for more := true; more; more = err == nil && time.Since(began) < d {
				var took time.Duration
				if took, err = operation(i); err == nil {
					batch = append(batch, took)
				}
				if len(batch) == batchSize {
					mu.Lock()
					s.add(maxKept, batch...)
					mu.Unlock()
					batch = batch[:0]
				}
			}
			mu.Lock()
			defer mu.Unlock()
			s.add(maxKept, batch...)
			firstErr = cmp.Or(firstErr, err)
		})
	}
	running.Wait()
	s.Span = time.Since(began)
	slices.Sort(s.Took)
	return s, firstErr
}

// Lock acquires a lock, and returns the function that releases it.
type Lock func(ctx context.Context) (unlock func(context.Context) error, err error)

// Handoff passes one lock back and forth between two clients for the duration d, and at least once. It measures the
// handoff latency, from the start of unlock until the waiting client has the lock. hold returns how long to hold the
// lock each time.
func Handoff(ctx context.Context, clients [2]Lock, d time.Duration, hold func() time.Duration) (s Sample, err error) {
	began := time.Now()
	unlock, lockErr := clients[0](ctx)
	for next := 1; cmp.Or(err, lockErr) == nil && (s.Took == nil || time.Since(began) < d); next = 1 - next {
		release := unlock
		acquired := make(chan time.Time)
		go func() {
			unlock, lockErr = clients[next](ctx)
			acquired <- time.Now()
		}()
		time.Sleep(hold())
		unlockStart := time.Now()
		err = release(ctx)
		if at := <-acquired; lockErr == nil {
			s.add(maxKept, at.Sub(unlockStart))
		}
	}
	if lockErr == nil {
		lockErr = unlock(ctx)
	}
	s.Span = time.Since(began)
	slices.Sort(s.Took)
	return s, cmp.Or(err, lockErr)
}
