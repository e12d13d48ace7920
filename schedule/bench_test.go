package schedule_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"
)

// BenchmarkBurst measures when the last of 1,000 jobs starts if all are due at once on 10 hosts. Each host is a Locker
// in this process, and the nodes are real servers. It also reports the highest number of keys on a node.
func BenchmarkBurst(b *testing.B) {
	redlocktest.RequireServer(b)
	for _, nodeCount := range []int{1, 3, 5} {
		b.Run(fmt.Sprint("nodes=", nodeCount), func(b *testing.B) { benchmarkBurst(b, nodeCount) })
	}
}

func benchmarkBurst(b *testing.B, nodeCount int) {
	const hostCount, jobCount = 10, 1000
	fleet := redlocktest.New(b, nodeCount, redlocktest.Processes())
	// The first due time leaves the hosts time to start.
	first := time.Now().Add(8 * time.Second).Round(0)
	var dueTimes timetable
	for i := range time.Duration(1000) {
		dueTimes = append(dueTimes, first.Add(i*10*time.Second))
	}
	delays := make(chan time.Duration, hostCount*jobCount)
	job := func(_ context.Context, run schedule.Occurrence) error {
		delays <- time.Since(run.Due)
		return nil
	}

	ctx, stop := context.WithCancel(b.Context())
	var hosts sync.WaitGroup
	defer hosts.Wait()
	defer stop()
	for range hostCount {
		locker := fleet.Locker(b)
		for i := range jobCount {
			hosts.Go(func() {
				if err := schedule.Run(ctx, locker, fmt.Sprint("job-", i), dueTimes, job); err != nil {
					b.Error(err)
				}
			})
		}
	}

	var lastStarts []time.Duration
	var keyCount int64
	for b.Loop() {
		var last time.Duration
		for range jobCount {
			last = max(last, <-delays)
		}
		lastStarts = append(lastStarts, last)
		keyCount = max(keyCount, fleet.Node(0).Client().DBSize(ctx).Val())
	}
	slices.Sort(lastStarts)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(lastStarts[len(lastStarts)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(slices.Max(lastStarts).Seconds()*1000, "worst-ms")
	b.ReportMetric(float64(keyCount), "keys")
}

// timetable is a Schedule with a sorted list of due times.
type timetable []time.Time

func (times timetable) Next(t time.Time) time.Time {
	i, isDue := slices.BinarySearchFunc(times, t, time.Time.Compare)
	if isDue {
		i++
	}
	if i == len(times) {
		return time.Time{}
	}
	return times[i]
}
