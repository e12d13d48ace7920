package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestBatchIntervalAdaptsToRoundTripTime(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	// A phase is a series of round trips of equal duration, 100 ms apart.
	type phase struct {
		count int
		took  time.Duration
	}
	for _, c := range []struct {
		name   string
		phases []phase
		// interval is the approximate pause between batches, or 0 if only one batch may be in flight.
		interval time.Duration
	}{
		{"a nearby server", []phase{{9, minDistantRoundTrip - 1}}, 0},
		{"a server exactly at the latency threshold", []phase{{1, minDistantRoundTrip}}, minBatchInterval},
		{"a distant server", []phase{{1, 8 * ms}}, ms},
		{"a slow first reply", []phase{{1, 80 * ms}, {1, 8 * ms}}, ms},
		{"a single stall", []phase{{1, 8 * ms}, {1, time.Second}}, 4 * ms},
		{"a busy server", []phase{{1, 8 * ms}, {50, 10 * ms}}, 4 * ms},
		{"an overloaded server", []phase{{1, 8 * ms}, {20, 20 * ms}}, 0},
		{"one quick reply within the last period", []phase{{5, 24 * ms}, {1, 8 * ms}, {50, 24 * ms}}, 0},
		{"a route that has become longer", []phase{{1, 8 * ms}, {120, 24 * ms}}, 3 * ms},
	} {
		var times roundTripTimes
		now := time.Unix(1000, 0)
		for _, phase := range c.phases {
			for range phase.count {
				times.record(phase.took, now)
				now = now.Add(100 * ms)
			}
		}
		var interval time.Duration
		if times.allowsSeveralBatches() {
			interval = times.batchInterval().Round(ms / 10)
		}
		require.Equal(t, c.name, interval, c.interval)
	}
}
