package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/ladder"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the ladder suite, and helpers for all suites that measure uncontended locks.

// compare measures the candidates' lock/unlock cycles in interleaved rounds, and calls report for each worker count.
func (r *run) compare(candidates []candidate, workerCounts []int, report func(workers int, all []series), opts ...redlocktest.Option) {
	withSubjects(candidates, func(subjects []subject) {
		// The warmup uses the most goroutines, so that no library has to grow its connection pool while it is measured.
		for _, s := range subjects {
			s.measureCycles(slices.Max(workerCounts), r.duration/4)
		}
		for _, workers := range workerCounts {
			measure := func(i int) numbers { return subjects[i].measureWithServerCost(workers, r.duration) }
			report(workers, r.interleave(plural(workers, "goroutines"), len(subjects), measure))
		}
	}, opts...)
}

// setupNote describes the servers and the duration of the measurements, for the notes below a table.
func (r *run) setupNote() string {
	return fmt.Sprintf("The `redis-server` processes run on loopback without persistence and share CPU cores with the client. "+
		"Results are medians of %d interleaved rounds, at %v per measurement.", r.rounds, r.duration)
}

const rateAndRatio = "${rate.0} (${ratio.2})|${failed.0} failed"

// ladderSuite measures the throughput of each lock design in package ladder, and lists the flaw that the chaos suite
// finds in it.
func ladderSuite(r *run) {
	var candidates []candidate
	for _, rung := range ladder.Rungs() {
		candidates = append(candidates, candidate{rung.Title, 5, func(fleet *redlocktest.Fleet) subject {
			lock, done, err := rung.Open(tunedClients(fleet), 10*time.Second)
			abortOnError(err)
			if rung.Flaw == "" {
				return newRedlockSubject(lock.(workload.Redlock).Locker)
			}
			return subject{close: done, tryLock: func(ctx context.Context, name string) (unlocker, error) {
				handle, err := lock.Lock(ctx, name, workload.How{})
				return func(ctx context.Context) error { return handle.Unlock(ctx) }, err
			}}
		}})
	}
	r.compare(candidates, []int{1, 8}, func(workers int, all []series) {
		for i, c := range candidates {
			r.set(c.name, plural(workers, "goroutines"), "${rate.0}", all[i].medians("rate"))
		}
	})
	for _, rung := range ladder.Rungs() {
		r.set(rung.Title, "what goes wrong", cmp.Or(rung.Flaw, "none found"), nil)
	}
	r.note("Uncontended lock/unlock cycles per second. Single-server implementations use the first of five nodes. %s", r.setupNote())
}
