package workloads

import (
	"cmp"
	"slices"
	"time"
)

// result is the outcome of one run. All times count from its start.
type result struct {
	finishedWork []interval
	timeouts     []timeout
	// disturbanceEnd is when the slow hold or the last call of the burst has ended.
	disturbanceEnd time.Duration
}

type interval struct{ from, to time.Duration }

// timeout is a call that ran out of time while it waited or worked.
type timeout struct{ at, limit time.Duration }

func (r result) allTimeouts() int { return len(r.timeouts) }

// lateTimeouts counts the calls that timed out more than three of their own limits after the disturbance.
func (r result) lateTimeouts() (count int) {
	for _, call := range r.timeouts {
		if call.at > r.disturbanceEnd+3*call.limit {
			count++
		}
	}
	return count
}

// usefulPercent returns the share of the capacity that went to finished work after the warm-up.
func (r result) usefulPercent(w workload) float64 {
	slices.SortFunc(r.finishedWork, func(a, b interval) int { return cmp.Compare(a.from, b.from) })
	var useful time.Duration
	countedUntil := warmUp
	for _, work := range r.finishedWork {
		from := max(work.from, countedUntil)
		useful += max(0, work.to-from)
		if w.Capacity == 1 {
			countedUntil = max(countedUntil, work.to) // The holds of readers overlap, and must count only once.
		}
	}
	available := time.Duration(w.Capacity) * (w.Duration - warmUp)
	return 100 * float64(useful) / float64(available)
}
