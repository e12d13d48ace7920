package workloads

import (
	"math"
	"os"
	"testing"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// shortOrLong returns long if REDLOCK_TEST_LONG is set, and short otherwise.
func shortOrLong(short, long uint64) uint64 {
	if os.Getenv("REDLOCK_TEST_LONG") != "" {
		return long
	}
	return short
}

func TestOrdinaryWorkloadsDoNotTimeOut(t *testing.T) {
	compareWithArrivalOrder(t, ordinaryWorkload, result.allTimeouts, 1)
}

// A few workloads of the long sample time out only in some runs. Averaging three runs reduces the variance of the
// number of harmed workloads.
func TestTimeoutsEndSoonAfterADisturbance(t *testing.T) {
	runs := shortOrLong(1, 3)
	compareWithArrivalOrder(t, disturbedWorkload, result.lateTimeouts, runs)
}

// compareWithArrivalOrder fails the test if over 1% of the workloads are harmed, which means that they have timeouts
// with the default options and none in arrival order. A small sample may contain one such workload.
//
// Each workload adds its probability of being harmed to the total, which is then rounded. The probability is estimated
// from the given number of runs.
func compareWithArrivalOrder(t *testing.T, generate func(seed uint64) workload, countTimeouts func(result) int, runs uint64) {
	slowtest.SkipUnlessEnabled(t)
	seeds := shortOrLong(30, 500)
	var total float64
	for seed := range seeds {
		w := generate(seed)
		defaultRate := timeoutRate(t, w, defaultOrder, countTimeouts, runs)
		if defaultRate == 0 {
			continue
		}
		arrivalRate := timeoutRate(t, w, arrivalOrder, countTimeouts, runs)
		total += defaultRate * (1 - arrivalRate)
		if arrivalRate < 1 {
			t.Logf("%.0f%% of the runs have timeouts by default, and %.0f%% in arrival order: %+v",
				100*defaultRate, 100*arrivalRate, w)
		}
	}
	harmed := uint64(math.Round(total))
	t.Logf("%d of %d workloads are harmed (%.1f before rounding)", harmed, seeds, total)
	if allowed := max(1, seeds/100); harmed > allowed {
		t.Errorf("at most %d may be harmed", allowed)
	}
}

// timeoutRate runs a workload repeatedly, and returns the fraction of the runs that have timeouts.
func timeoutRate(t *testing.T, w workload, order queueOrder, countTimeouts func(result) int, runs uint64) float64 {
	var withTimeouts float64
	for range runs {
		outcome := run(t, w, order)
		if len(outcome.finishedWork) == 0 {
			t.Fatalf("no call has finished in %s: %+v", order, w)
		}
		if countTimeouts(outcome) > 0 {
			withTimeouts++
		}
	}
	return withTimeouts / float64(runs)
}

// The other tests would also pass without any overload rule, but arrival order finishes only about half of this work.
func TestOverloadedWorkloadsFinishMostWork(t *testing.T) {
	requireUsefulWork(t, overloadedWorkload, 85)
}

// With steady arrivals no call times out in the queue, so only the releases of the holders show the overload.
func TestSteadyOverloadsFinishMostWork(t *testing.T) {
	requireUsefulWork(t, steadyOverload, 80)
}

// requireUsefulWork fails the test if the workloads finish too little of the possible work on average, or if one of them
// wastes most of its turns.
func requireUsefulWork(t *testing.T, generate func(uint64, callStyle) workload, wantMeanPercent float64) {
	slowtest.SkipUnlessEnabled(t)
	const wantLowestPercent = 50
	for _, style := range []callStyle{doWithDeadline, lockWithDeadline} {
		seeds := shortOrLong(6, 60)
		var sum float64
		lowest := 100.0
		for seed := range seeds {
			w := generate(seed, style)
			percent := run(t, w, defaultOrder).usefulPercent(w)
			if percent < wantLowestPercent {
				t.Errorf("only %.0f%% of the possible work is finished: %+v", percent, w)
			}
			sum += percent
			lowest = min(lowest, percent)
		}
		mean := sum / float64(seeds)
		t.Logf("%s: %.0f%% of the possible work is finished on average, and at least %.0f%%", style, mean, lowest)
		if mean < wantMeanPercent {
			t.Errorf("the average must be at least %.0f%%", wantMeanPercent)
		}
	}
}
