package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// BenchmarkPairs runs the rows of the throughput suite, and a few others, for profiling:
//
//	go -C bench test -run '^$' -bench 'Pairs/redlock$/64$' -cpuprofile cpu.out
func BenchmarkPairs(b *testing.B) {
	redlocktest.RequireServer(b)
	for _, group := range throughputGroups {
		for _, c := range group.candidates {
			benchmarkCandidate(b, c)
		}
	}
	benchmarkCandidate(b, candidate{"`redlock`, one node, `Do`", 1, typicalRedlock})
	benchmarkCandidate(b, candidate{"`redlock`, one node, `Do`, `volatile-lru`", 1, typicalRedlock}, volatileLRU)
	benchmarkCandidate(b, candidate{"`redlock`, three nodes", 3, redlockOpener()})
	benchmarkCandidate(b, candidate{"redsync, three nodes", 3, redsyncOpener(tunedClients)})
	benchmarkCandidate(b, candidate{"redsync, fail-fast, three nodes", 3, redsyncOpener(tunedClients, failFast)})
}

// benchmarkCandidate starts servers only if -bench selects the candidate, which keeps idle clients out of profiles.
func benchmarkCandidate(b *testing.B, c candidate, opts ...redlocktest.Option) {
	b.Run(strings.ReplaceAll(c.name, "`", ""), func(b *testing.B) {
		withSubjects([]candidate{c}, func(subjects []subject) {
			for _, workers := range []int{1, 8, 64, 256} {
				b.Run(fmt.Sprint(workers), func(b *testing.B) { benchmarkCycles(b, subjects[0], workers) })
			}
		}, opts...)
	})
}

func benchmarkCycles(b *testing.B, s subject, workers int) {
	b.ReportAllocs()
	var started, failed atomic.Int64
	runConcurrently(workers, time.Hour, func(context.Context, int) error {
		for started.Add(1) <= int64(b.N) {
			if s.lockAndUnlock(context.Background()) != nil {
				failed.Add(1)
			}
		}
		return nil
	})
	b.ReportMetric(float64(failed.Load())/float64(b.N), "failures/op")
}
