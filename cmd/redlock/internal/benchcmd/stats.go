package benchcmd

import (
	"math"
	"slices"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/test/load"
)

// stats holds the rate of lock/unlock cycles, and the quantiles of the time that it took to acquire a lock.
type stats struct {
	PerSecond float64        `json:"per_second"`
	P50       display.Millis `json:"p50_ms"`
	P99       display.Millis `json:"p99_ms"`
	Max       display.Millis `json:"max_ms"`
}

func statsOf(sample load.Sample) stats {
	return stats{
		PerSecond: sample.PerSecond(),
		P50:       display.Millis(sample.Quantile(0.5)),
		P99:       display.Millis(sample.Quantile(0.99)),
		Max:       display.Millis(sample.Quantile(1)),
	}
}

// rounded returns the stats with a whole number of cycles per second, as the report shows them.
func (s stats) rounded() stats {
	s.PerSecond = math.Round(s.PerSecond)
	return s
}

// combineRounds returns the medians of several rounds, so that one disturbed round does not change the result. Max is
// the maximum of all rounds.
func combineRounds(rounds []stats) stats {
	var rates []float64
	var p50s, p99s []display.Millis
	var longest display.Millis
	for _, round := range rounds {
		rates = append(rates, round.PerSecond)
		p50s = append(p50s, round.P50)
		p99s = append(p99s, round.P99)
		longest = max(longest, round.Max)
	}
	return stats{PerSecond: median(rates), P50: median(p50s), P99: median(p99s), Max: longest}
}

func median[T float64 | display.Millis](values []T) T {
	sorted := slices.Sorted(slices.Values(values))
	lower := sorted[(len(sorted)-1)/2]
	upper := sorted[len(sorted)/2]
	return (lower + upper) / 2
}
