package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// This file contains the suites in which one Locker holds many locks.

// holdUpTo acquires automatically renewed locks until it holds count of them or the time limit is reached.
func (s subject) holdUpTo(count int, within time.Duration) []*redlock.Lock {
	const workers = 64
	heldByWorker := make([][]*redlock.Lock, workers)
	var asked atomic.Int64
	failed := runConcurrently(workers, within, func(ctx context.Context, worker int) error {
		for asked.Add(1) <= int64(count) {
			lock, err := s.locker.Lock(ctx, uniqueName())
			if errors.Is(err, context.DeadlineExceeded) {
				break
			}
			if err != nil {
				return err
			}
			heldByWorker[worker] = append(heldByWorker[worker], lock)
		}
		return nil
	})
	if failed > 0 {
		abortOnError(fmt.Errorf("%.0f Lock calls failed before their deadline", failed))
	}
	return slices.Concat(heldByWorker...)
}

// hold acquires count automatically renewed locks.
func (s subject) hold(count int) []*redlock.Lock {
	held := s.holdUpTo(count, longWait)
	if len(held) < count {
		abortOnError(fmt.Errorf("acquired only %d of %d locks: reduce --locks", len(held), count))
	}
	return held
}

func countLost(held []*redlock.Lock) (count float64) {
	for _, lock := range held {
		if lock.Err() != nil {
			count++
		}
	}
	return count
}

// renewalSuite measures the CPU time and memory needed to hold many locks, with and without an observer.
func renewalSuite(r *run) {
	var events atomic.Int64
	observer := redlock.WithObserver(func(context.Context, redlock.Event) { events.Add(1) })
	candidates := []candidate{
		{"without an observer", 5, redlockOpener(redlock.WithTTL(r.ttl))},
		{"with an observer", 5, redlockOpener(redlock.WithTTL(r.ttl), observer)},
	}
	all := r.interleave("renewal", len(candidates), func(i int) (n numbers) {
		withSubject(candidates[i].open, func(s subject) { n = r.costOfHolding(s) })
		return n
	})
	for i, c := range candidates {
		r.set(c.name, "CPU for a renewal, client + all nodes", "${cpu_us.1} + ${servers_us.1} µs", all[i].medians("cpu_us", "servers_us"))
		r.set(c.name, "heap for a lock", "${heap.1} KB", all[i].medians("heap"))
		r.set(c.name, "locks lost", "${lost.0}", numbers{"lost": all[i].sum("lost")})
	}
	r.note("%d locks with a TTL of %v are held for %v. Results are medians of %d interleaved rounds.",
		r.locks, r.ttl, r.steady, r.rounds)
}

func (r *run) costOfHolding(s subject) numbers {
	idleHeap := liveHeap()
	held := s.hold(r.locks)
	interval := r.ttl / 3
	time.Sleep(interval) // The first renewal of a lock may have to repair it.
	heap := liveHeap() - idleHeap

	serverUsage := trackServerUsage(s.fleet)
	cpuBefore := cpuTime()
	time.Sleep(r.steady)
	cpu := cpuTime() - cpuBefore
	renewals := float64(r.locks) * r.steady.Seconds() / interval.Seconds()
	return numbers{
		"cpu_us":     float64(cpu.Microseconds()) / renewals,
		"servers_us": 1e6 * serverUsage().get("cpu_s") * float64(s.fleet.Len()) / renewals,
		"heap":       heap / float64(r.locks) / 1024,
		"lost":       countLost(held),
	}
}

// liveHeap returns the bytes in use. It collects twice, because pools keep an earlier Locker alive for one cycle.
func liveHeap() float64 {
	runtime.GC()
	runtime.GC()
	return float64(readMemStats().HeapAlloc)
}

// capacitySuite requests more locks than can be renewed, and then counts the lost locks after each of several phases.
func capacitySuite(r *run) {
	phases := []struct {
		column string
		begin  func(*server)
	}{
		{"lost while holding them", func(*server) {}},
		{"lost with a node killed", (*server).Kill},
		{"lost after its restart", restart},
	}
	all := r.interleave("capacity", 1, func(int) numbers {
		n := numbers{}
		withSubject(redlockOpener(redlock.WithTTL(r.ttl)), func(s subject) {
			held := s.holdUpTo(r.locks, r.steady)
			n["held"] = float64(len(held))
			for _, phase := range phases {
				phase.begin(s.fleet.Node(4))
				time.Sleep(r.ttl * 3 / 2) // A lock that is not renewed has expired by then.
				n[phase.column] = countLost(held)
			}
		})
		return n
	})[0]
	const row = "`redlock`"
	r.set(row, "locks granted", "${held.0}", all.medians("held"))
	for _, phase := range phases {
		r.set(row, phase.column, "${lost.0}", numbers{"lost": all.max(phase.column)})
	}
	r.note("64 goroutines acquire up to %d locks with a TTL of %v over a period of %v. The number acquired is the "+
		"median of %d rounds. Lost locks are cumulative across columns and are reported for the worst round.",
		r.locks, r.ttl, r.steady, r.rounds)
}
