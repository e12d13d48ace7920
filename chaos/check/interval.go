package check

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// interval is a span of time that includes from and excludes to.
type interval struct{ from, to time.Duration }

const never time.Duration = 1 << 62

// covered returns the times at which at least minCount intervals overlap. The result is sorted, and adjacent intervals
// are merged.
func covered(list []interval, minCount int) (times []interval) {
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
		n += e.step
		if n == minCount && e.step > 0 {
			times = append(times, interval{e.at, never})
		} else if n == minCount-1 && e.step < 0 {
			times[len(times)-1].to = e.at
		}
	}
	return times
}

// outside returns the times that none of the intervals covers.
func outside(list []interval) (times []interval) {
	from := time.Duration(0)
	for _, s := range covered(list, 1) {
		times = append(times, interval{from, s.from})
		from = s.to
	}
	return append(times, interval{from, never})
}

// within returns the parts of the intervals that lie inside a window. The intervals must be sorted and disjoint, as
// covered returns them.
func within(list []interval, window interval) (parts []interval) {
	for _, s := range endingAfter(list, window.from) {
		if s.from >= window.to {
			break
		}
		parts = append(parts, interval{max(s.from, window.from), min(s.to, window.to)})
	}
	return parts
}

// touches reports whether any of the sorted, disjoint intervals overlaps the window.
func touches(list []interval, window interval) bool {
	later := endingAfter(list, window.from)
	return len(later) > 0 && later[0].from < window.to
}

// contains reports whether one of the sorted, disjoint intervals covers the whole window.
func contains(list []interval, window interval) bool {
	later := endingAfter(list, window.from)
	return len(later) > 0 && later[0].from <= window.from && later[0].to >= window.to
}

// endingAfter returns the intervals that end after the given time. The list must be sorted and disjoint.
func endingAfter(list []interval, at time.Duration) []interval {
	return list[sort.Search(len(list), func(i int) bool { return list[i].to > at }):]
}

// intersection returns the times that are in both a and b. The intervals may overlap and be in any order.
func intersection(a, b []interval) []interval {
	return covered(append(covered(a, 1), covered(b, 1)...), 2)
}
