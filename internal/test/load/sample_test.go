package load

import (
	"io"
	"slices"
	"testing"
	"time"
)

// A Sample that keeps only some latencies still reports the exact rate and maximum, and an approximate median.
func TestSampleStatisticsIncludeOmittedRuns(t *testing.T) {
	const kept, runs = 2000, 100_000
	s := Sample{Span: time.Second}
	for took := range time.Duration(runs) {
		s.add(kept, took)
	}
	slices.Sort(s.Took)
	medianError := (s.Quantile(0.5) - runs/2).Abs()
	if len(s.Took) != kept || s.PerSecond() != runs || s.Quantile(1) != runs-1 || medianError > runs/10 {
		t.Errorf("%d kept, %v per second, median %d, longest %d", len(s.Took), s.PerSecond(), s.Quantile(0.5), s.Quantile(1))
	}
}

func TestRunCountsEachBatchOnce(t *testing.T) {
	const runs = 2*batchSize + 1
	calls := 0
	s, _ := Run(1, time.Hour, func(int) (time.Duration, error) {
		calls++
		if calls > runs {
			return 0, io.EOF
		}
		return time.Millisecond, nil
	})
	if s.Runs() != runs {
		t.Errorf("%d runs, want %d", s.Runs(), runs)
	}
}
