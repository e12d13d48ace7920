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

// BenchmarkPairs runs the rows of the throughput suite, and three nodes, for profiling:
//
//	go -C bench test -run '^$' -bench 'Pairs/redlock$/64$' -cpuprofile cpu.out
func BenchmarkPairs(b *testing.B) {
	redlocktest.RequireServer(b)
	for _, group := range throughputGroups {
		for _, e := range group.entrants {
			benchmarkEntrant(b, e, group.serverOptions...)
		}
	}
	benchmarkEntrant(b, entrant{"`redlock`, three nodes", 3, ours()})
	benchmarkEntrant(b, entrant{"redsync, three nodes", 3, rival(tuned)})
	benchmarkEntrant(b, entrant{"redsync, fail-fast, three nodes", 3, rival(tuned, failFast)})
}

// benchmarkEntrant starts servers only if -bench selects the entrant, which keeps idle clients out of profiles.
func benchmarkEntrant(b *testing.B, e entrant, opts ...redlocktest.Option) {
	b.Run(strings.ReplaceAll(e.name, "`", ""), func(b *testing.B) {
		enter([]entrant{e}, func(subjects []subject) {
			for _, workers := range []int{1, 8, 64, 256} {
				b.Run(fmt.Sprint(workers), func(b *testing.B) { benchmarkCycles(b, subjects[0], workers) })
			}
		}, opts...)
	})
}

func benchmarkCycles(b *testing.B, s subject, workers int) {
	b.ReportAllocs()
	var started, failed atomic.Int64
	atOnce(workers, time.Hour, func(context.Context, int) error {
		for started.Add(1) <= int64(b.N) {
			if s.pair(context.Background()) != nil {
				failed.Add(1)
			}
		}
		return nil
	})
	b.ReportMetric(float64(failed.Load())/float64(b.N), "failures/op")
}
