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

// afterReservations returns until when sets may keep a name reserved that is free at some time.
// Each may do so once, one after the other. The first reservation of a set lasts half a heartbeat
// and each further one twice as long, so none is longer than half a heartbeat plus the time that the set has waited.
func (v *view) afterReservations(l *line, at time.Duration) time.Duration {
	for _, set := range l.sets {
		if set.Call > at+v.order || !v.steps.spend(1) {
			break
		}
		if set.served <= at {
			continue
		}
		begins := max(at, set.Call)
		length := min(v.heartbeat/2+begins-set.Call, v.ttl)
		at = begins + v.enqueue + length + v.grant
	}
	return at
}

// starved reports whether a set waited for longer than its reservations explain.
//
// When all who came before it are gone, it is the first at each of its names. Later calls still
// get ahead of it whenever a hold outlasts its reservation. But the reservations grow, so that
// stops after a few turns, unless holds are about as long as a TTL.
func (v *view) starved(c *call, wait stretch) bool {
	first := wait.from + v.enqueue // From then on nobody is before it.
	var later []*call
	for _, name := range v.namesOf(c) {
		l := v.lines[name]
		i := l.order.after(wait.from + v.order)
		end := l.order.after(wait.to)
		if !v.steps.spend(1 + i + max(0, end-i)) {
			return false
		}
		for _, earlier := range l.calls[:i] {
			if earlier.Client == c.Client && earlier.Call == c.Call {
				continue
			}
			for _, present := range v.health.whilePresent(earlier.Client, stretch{earlier.Call, min(earlier.gone, wait.to)}) {
				first = max(first, present.to)
			}
		}
		later = append(later, l.calls[i:max(i, end)]...)
	}
	later = slices.DeleteFunc(later, func(h *call) bool { return h.Kind != history.Hold || h.served >= wait.to })
	slices.SortStableFunc(later, func(a, b *call) int { return cmp.Compare(a.served, b.served) })

	var longest time.Duration
	passed := 0
	for _, h := range later {
		if h.served > first+v.setBound(longest) {
			break
		}
		passed++
		length := h.gone - h.served
		if length+v.grant > v.plan.TTL || h.Once && h.Call < wait.from+tryGrace+v.order {
			first = max(first, h.gone)
		} else {
			longest = max(longest, length)
		}
	}
	due := first + v.setBound(longest)
	if due >= wait.to {
		return false
	}
	kind := Overtaken
	if passed == 0 {
		kind = Idle
	}
	v.found.add(kind, about(c.Record), "%s: %s reached a majority and waited for a set from %v to %v; it was the first from %v on and due at %v, after %d later holds",
		c.Name, who(c.Record), c.Call, c.served, first, due, passed)
	return true
}

// setBound returns how long a set may wait that is the first at all its names, beside holds up to some length.
// It may be giving way at first; then each reservation that is too short costs it one more hold.
func (v *view) setBound(hold time.Duration) time.Duration {
	turn := hold + v.grant
	bound := 2*turn + v.heartbeat
	for reserved := max(heartbeat(v.plan.TTL)/2, 1); reserved < min(turn, v.plan.TTL); reserved *= 2 {
		bound += turn
	}
	return bound
}
