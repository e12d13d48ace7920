package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// namesOf returns the names that a call wants. A set that does not list them may want any.
func (j *callJudge) namesOf(c *call) []string {
	if c.Set == 0 {
		return []string{c.Name}
	}
	if c.Kind == history.Try && len(c.Names) > 0 {
		return c.Names
	}
	if len(c.Names) == 0 {
		return j.names
	}
	// The history may have no record for some name of the set.
	return slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool {
		_, known := slices.BinarySearch(j.names, name)
		return !known
	})
}

// starved reports whether later calls kept a set waiting for too long.
//
// Once all earlier calls are gone, the set is first in the queue of each of its names. Later calls still get the names
// that the set yields. But the set returns to those names with a long reservation, which grows until it outlasts the
// later holds or reaches a TTL.
func (v *view) starved(c *call, wait interval) bool {
	if v.meetsJoinedSet(c, wait) {
		return false
	}
	earlier, later := v.rivals(c, wait)
	if slices.ContainsFunc(earlier, isReader) || slices.ContainsFunc(later, isReader) {
		return false // A set that gives way to readers leaves all its queues for a while.
	}
	// first becomes the time from which no other call is ahead of the set.
	first := wait.from + v.enqueue
	for _, rival := range earlier {
		for _, present := range v.health.whilePresent(rival.Client, interval{rival.Call, min(rival.gone, wait.to)}) {
			first = max(first, present.to)
		}
	}

	var longest time.Duration
	passed := 0
	for _, h := range later {
		if h.served > first+v.setBound(c, longest) {
			break
		}
		passed++
		outlastsAnyReservation := h.gone-h.served+v.grant > max(v.plan.TTL, laterReservation)
		if outlastsAnyReservation || h.Once && h.Call < wait.from+tryGrace+v.order {
			first = max(first, h.gone)
		} else {
			longest = max(longest, h.gone-h.served)
		}
	}
	due := first + v.setBound(c, longest)
	if passed == 0 || due >= wait.to {
		// If no call has overtaken the set, its names were idle, and leftIdle judges that case.
		return false
	}
	if v.toleratesLateSet(c, due) {
		return false
	}
	v.found.add(Overtaken, about(c.Record),
		"%s: %s could reach a quorum and waited for a multi-lock from %v to %v; it reached the front of the queue at"+
			" %v and should have acquired the lock by %v, allowing for %d later acquisitions",
		c.Name, who(c.Record), c.Call, c.served, first, due, passed)
	return true
}

func isReader(c *call) bool { return c.Mode == history.Shared }

// rivals returns the calls that compete with a set for its names. The earlier calls may be ahead of the set. The later
// calls were granted during its wait, and are sorted by the time of their grant.
func (v *view) rivals(c *call, wait interval) (earlier, later []*call) {
	for _, name := range v.namesOf(c) {
		l := v.indexes[name]
		firstLater := l.order.after(wait.from + v.order)
		end := max(firstLater, l.order.after(wait.to))
		if !v.steps.spend(1 + end) {
			return nil, nil
		}
		for i, rival := range l.calls[:end] {
			isSame := rival.Client == c.Client && rival.Call == c.Call
			if i < firstLater && !isSame && rival.gone > wait.from {
				earlier = append(earlier, rival)
			}
			if i >= firstLater && rival.Kind == history.Hold && rival.served < wait.to {
				later = append(later, rival)
			}
		}
	}
	slices.SortStableFunc(later, func(a, b *call) int { return cmp.Compare(a.served, b.served) })
	return earlier, later
}

// setBound returns how long a set may wait once it is first in all its queues, if no rival holds a name for longer than
// hold. At each name in turn, the set may wait for one hold and then yield. After that it waits for one more hold with
// each long reservation.
func (v *view) setBound(c *call, hold time.Duration) time.Duration {
	turn := hold + v.grant
	bound := v.shortReservation + v.enqueue + time.Duration(c.Set+1)*turn
	for reserved := laterReservation; reserved < min(turn, never/reservationGrowth); reserved *= reservationGrowth {
		bound += turn
	}
	return bound
}
