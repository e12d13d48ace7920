package workloads

import (
	"os"
	"testing"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// seedCount returns how many workloads a test generates.
func seedCount(short, long uint64) uint64 {
	if os.Getenv("REDLOCK_TEST_LONG") != "" {
		return long
	}
	return short
}

func TestOrdinaryWorkloadsDoNotTimeOut(t *testing.T) {
	compareWithArrivalOrder(t, ordinaryWorkload, result.allTimeouts)
}

func TestTimeoutsEndSoonAfterADisturbance(t *testing.T) {
	compareWithArrivalOrder(t, disturbedWorkload, result.lateTimeouts)
}

// compareWithArrivalOrder fails the test if over 1% of the workloads are harmed, which means that they have timeouts
// with the default options and none in arrival order. A small sample may contain one such workload.
func compareWithArrivalOrder(t *testing.T, generate func(seed uint64) workload, countTimeouts func(result) int) {
	slowtest.SkipUnlessEnabled(t)
	seeds := seedCount(30, 500)
	var harmed uint64
	for seed := range seeds {
		w := generate(seed)
		byDefault := run(t, w, defaultOrder)
		if len(byDefault.finishedWork) == 0 {
			t.Fatalf("no call has finished: %+v", w)
		}
		timeouts := countTimeouts(byDefault)
		if timeouts > 0 && countTimeouts(run(t, w, arrivalOrder)) == 0 {
			harmed++
			t.Logf("%d timeouts, and none in arrival order: %+v", timeouts, w)
		}
	}
	t.Logf("%d of %d workloads are harmed", harmed, seeds)
	if allowed := max(1, seeds/100); harmed > allowed {
		t.Errorf("at most %d may be harmed", allowed)
	}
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
		seeds := seedCount(6, 60)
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
