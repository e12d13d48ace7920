package check

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// stretch is a half-open interval of time.
type stretch struct{ from, to time.Duration }

const never time.Duration = 1 << 62

// covered are the times at which at least so many of the stretches lie, in their order.
// Nothing lies between two that touch.
func covered(list []stretch, least int) (times []stretch) {
	type edge struct {
		at   time.Duration
		step int
	}
	edges := make([]edge, 0, 2*len(list))
	for _, s := range list {
		if s.from < s.to {
			edges = append(edges, edge{s.from, 1}, edge{s.to, -1})
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return cmp.Or(cmp.Compare(a.at, b.at), b.step-a.step) })
	n := 0
	for _, e := range edges {
		if n += e.step; n == least && e.step > 0 {
			times = append(times, stretch{e.at, never})
		} else if n == least-1 && e.step < 0 {
			times[len(times)-1].to = e.at
		}
	}
	return times
}

// outside are the times at which none of the stretches lies.
func outside(list []stretch) (times []stretch) {
	from := time.Duration(0)
	for _, s := range covered(list, 1) {
		times, from = append(times, stretch{from, s.from}), s.to
	}
	return append(times, stretch{from, never})
}

// within returns the parts of some stretches that lie inside of a window. The stretches must be
// in order and apart, as covered returns them.
func within(list []stretch, window stretch) (parts []stretch) {
	for _, s := range endingAfter(list, window.from) {
		if s.from >= window.to {
			break
		}
		parts = append(parts, stretch{max(s.from, window.from), min(s.to, window.to)})
	}
	return parts
}

// touches says whether within would return anything.
func touches(list []stretch, window stretch) bool {
	later := endingAfter(list, window.from)
	return len(later) > 0 && later[0].from < window.to
}

// contains says whether one of some stretches in order has all of a window.
func contains(list []stretch, window stretch) bool {
	later := endingAfter(list, window.from)
	return len(later) > 0 && later[0].from <= window.from && later[0].to >= window.to
}

// endingAfter leaves out the first of some stretches in order, which are over at a time.
func endingAfter(list []stretch, at time.Duration) []stretch {
	return list[sort.Search(len(list), func(i int) bool { return list[i].to > at }):]
}
