package benchcmd

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Two fake locks take 10 ms and 40 ms per cycle. With 64 callers the slower lock reaches 64 / 40 ms = 1,600 cycles per
// second, a quarter of the faster lock's rate.
func TestComparisonInterleavesCandidatesAndComputesRatios(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns []lockKind
		sleeper := func(kind lockKind, latency time.Duration) candidate {
			return newCandidate(kind, nil, 0, func(_ context.Context, caller int) (time.Duration, error) {
				if caller == 0 {
					turns = append(turns, kind)
				}
				time.Sleep(latency)
				return latency, nil
			})
		}
		r := newRunner(&Command{RowDuration: time.Second}, io.Discard)
		candidates := []candidate{sleeper(plainKind, 10*time.Millisecond), sleeper(redlockKind, 40*time.Millisecond)}
		require.NoError(t, r.compare(t.Context(), candidates))

		// Each candidate has one warm-up, and five rounds for each number of callers.
		if got, want := len(slices.Compact(turns)), 2*(1+5*3); got != want {
			t.Errorf("%d turns, want %d", got, want)
		}
		last := r.report.Comparison[5]
		if last.Callers != 64 || last.PerSecond != 1600 || last.Ratio != 0.25 || last.P50 != display.Millis(40*time.Millisecond) {
			t.Errorf("last row: %+v", last)
		}
		if rows := r.report.Rows; rows[0].PerSecond != 100 || rows[3].stats != last.stats {
			t.Errorf("rows: %+v", rows)
		}
	})
}

// Rounds are combined by taking the median of each statistic, except for Max.
func TestOneDisturbedRoundChangesOnlyTheMaximum(t *testing.T) {
	got := combineRounds([]stats{
		{PerSecond: 110, P50: 1, P99: 3, Max: 5},
		{PerSecond: 1, P50: 700, P99: 800, Max: 900},
		{PerSecond: 100, P50: 2, P99: 4, Max: 6},
	})
	if want := (stats{PerSecond: 100, P50: 2, P99: 4, Max: 900}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
