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
	// The history may lack the record of one of its names.
	return slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool {
		_, known := slices.BinarySearch(j.names, name)
		return !known
	})
}

// starved reports whether later calls kept a set waiting for too long.
//
// When all who came before it are gone, it is the first at each of its names. Later calls get the names at which it
// gives way. But it returns to these with a long reservation, which grows until it outlasts their holds
// or reaches a TTL.
func (v *view) starved(c *call, wait stretch) bool {
	earlier, later := v.rivals(c, wait)
	if slices.ContainsFunc(earlier, isReader) || slices.ContainsFunc(later, isReader) {
		return false // A set that gives way to readers leaves all its queues for a while.
	}
	first := wait.from + v.enqueue // From then on nobody is before it.
	for _, rival := range earlier {
		for _, present := range v.health.whilePresent(rival.Client, stretch{rival.Call, min(rival.gone, wait.to)}) {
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
	if passed == 0 || due >= wait.to { // If nobody has passed it, its names were idle, which leftIdle judges.
		return false
	}
	v.found.add(Overtaken, about(c.Record), "%s: %s reached a majority and waited for a set from %v to %v; it was the first from %v on and due at %v, after %d later holds",
		c.Name, who(c.Record), c.Call, c.served, first, due, passed)
	return true
}

func isReader(c *call) bool { return c.Mode == history.Shared }

// rivals returns the other calls for the names of a set that matter to its wait: those that may be before it, and
// the later ones that were granted meanwhile, in the order of their grants.
func (v *view) rivals(c *call, wait stretch) (earlier, later []*call) {
	for _, name := range v.namesOf(c) {
		l := v.lines[name]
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

// setBound returns how long a set may wait that is the first at all its names, beside holds up to some length. It may
// wait for a hold and give way at each name in turn. Then it waits for one more hold with each long reservation.
func (v *view) setBound(c *call, hold time.Duration) time.Duration {
	turn := hold + v.grant
	bound := v.shortReservation + v.enqueue + time.Duration(c.Set+1)*turn
	for reserved := laterReservation; reserved < min(turn, never/reservationGrowth); reserved *= reservationGrowth {
		bound += turn
	}
	return bound
}
