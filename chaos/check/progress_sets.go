package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// namesOf returns the names that a call wants. A set that does not list them may want any.
func (cc *callChecker) namesOf(c *call) []string {
	if c.Set == 0 {
		return []string{c.Name}
	}
	if c.Kind == history.Try && len(c.Names) > 0 {
		return c.Names
	}
	if len(c.Names) == 0 {
		return cc.names
	}
	// The history may have no record for some name of the set.
	return slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool {
		_, known := slices.BinarySearch(cc.names, name)
		return !known
	})
}

// rejoinsDuringHandoffs returns the times at which a set may rejoin the queue of a lock ahead of the waiter to which the
// lock is being handed off. The nodes then disagree about which waiter is first.
//
// A set that has given way rejoins when another of its locks is released (R14). It gives way at free locks, so only a
// hold that was granted during its wait counts.
func (bc *boundsChecker) rejoinsDuringHandoffs(name string, calls map[string][]*call) (rejoins []interval) {
	if bc.lockSplit == 0 {
		return nil
	}
	for _, set := range calls[name] {
		if set.Set == 0 || !set.waits() || set.Mode == history.Permit {
			continue
		}
		var releases, laterWaits, turns []interval
		for _, c := range bc.overlappingCalls(set, calls[name]) {
			if c.Kind == history.Hold && c.Mode == history.Exclusive && c.served > set.Call {
				releases = append(releases, interval{c.End, c.Freed})
			}
			acceptsHandoff := c.waits() && c.Set == 0 && c.Mode == history.Exclusive
			if acceptsHandoff && c.Call > set.Call {
				laterWaits = append(laterWaits, interval{c.Call, min(c.served, set.served)})
			}
		}
		handoffs := intersection(releases, laterWaits)
		if len(handoffs) == 0 {
			continue
		}
		for _, other := range bc.namesOf(set) {
			if other == name {
				continue
			}
			for _, c := range bc.overlappingCalls(set, calls[other]) {
				if c.Kind == history.Hold {
					turns = append(turns, interval{c.End, c.Freed + bc.round})
				}
			}
		}
		rejoins = append(rejoins, intersection(handoffs, turns)...)
	}
	return rejoins
}

// lastRejoin returns the last time in a window at which a set may have started a new reservation before the demand could
// be served, or zero. A demand for several locks cannot use the lock at which one set has given way while a second set
// reserves another. The first set may then rejoin, when a lock outside the demand is released (R14).
func (bc *boundsChecker) lastRejoin(d *demand, window interval) (last time.Duration) {
	sets := bc.reservingSets(d, window)
	reservedNames := 0
	for _, name := range d.names {
		if slices.ContainsFunc(sets, func(set *call) bool { return slices.Contains(bc.namesOf(set), name) }) {
			reservedNames++
		}
	}
	// With two of each, there are two different sets that reserve two different locks.
	if reservedNames < 2 || len(sets) < 2 {
		return 0
	}
	for _, set := range sets {
		for _, name := range bc.namesOf(set) {
			if slices.Contains(d.names, name) {
				continue
			}
			for _, c := range bc.overlappingCalls(set, bc.indexes[name].calls) {
				if c.Kind == history.Hold && c.End > window.from && c.End < min(window.to, set.served) {
					last = max(last, c.End)
				}
			}
		}
	}
	return last
}

// reservingSets returns the sets that may reserve a lock of the demand during a window.
func (bc *boundsChecker) reservingSets(d *demand, window interval) (sets []*call) {
	for _, name := range d.names {
		for _, set := range bc.indexes[name].sets {
			if set.Call >= window.to || !bc.steps.spend(1+len(sets)) {
				break
			}
			// A set that was granted has a separate record for each name.
			isListed := slices.ContainsFunc(sets, func(c *call) bool { return c.Client == set.Client && c.Call == set.Call })
			if set.served > window.from && !isListed && bc.wantsMoreThan(set, d) {
				sets = append(sets, set)
			}
		}
	}
	return sets
}

// overlappingCalls returns the calls that wait or hold during the wait of a set. The calls must be sorted by their start.
func (bc *boundsChecker) overlappingCalls(set *call, calls []*call) (overlapping []*call) {
	for _, c := range calls {
		if c.Call >= set.served || !bc.steps.spend(1) {
			break
		}
		if c.blocksUntil > set.Call {
			overlapping = append(overlapping, c)
		}
	}
	return overlapping
}

// findStarvedSet adds a finding and returns true if later calls kept a set waiting for too long.
//
// Once all earlier calls are gone, the set is first in the queue of each of its locks. Later calls still acquire the
// locks that the set yields. But the set returns to those locks with a long reservation, which grows until it outlasts
// the later holds or reaches a TTL.
func (bc *boundsChecker) findStarvedSet(c *call, wait interval) bool {
	if bc.overlapsJoinedSet(c, wait) {
		return false
	}
	earlier, later := bc.competitors(c, wait)
	if slices.ContainsFunc(earlier, isReader) || slices.ContainsFunc(later, isReader) {
		return false // A set that yields to readers leaves all its queues for a while.
	}
	// first becomes the time from which no other call is ahead of the set.
	first := wait.from + bc.enqueue
	for _, competitor := range earlier {
		for _, present := range bc.health.whilePresent(competitor.Client, interval{competitor.Call, min(competitor.blocksUntil, wait.to)}) {
			first = max(first, present.to)
		}
	}

	var longest time.Duration
	passed := 0
	for _, h := range later {
		if h.served > first+bc.setBound(c, longest) {
			break
		}
		passed++
		outlastsAnyReservation := h.blocksUntil-h.served+bc.grant > max(bc.plan.TTL, laterReservation)
		if outlastsAnyReservation || h.Once && h.Call < wait.from+tryGrace+bc.order {
			first = max(first, h.blocksUntil)
		} else {
			longest = max(longest, h.blocksUntil-h.served)
		}
	}
	due := first + bc.setBound(c, longest)
	if passed == 0 || due >= wait.to {
		// If no call has overtaken the set, its locks were idle, and findIdleLocks checks that case.
		return false
	}
	if bc.toleratesLateSet(c, due) {
		return false
	}
	bc.found.add(Overtaken, recordList(c.Record),
		"%s: %s could reach a quorum and waited for a multi-lock from %v to %v; it reached the front of the queue at"+
			" %v and should have acquired the lock by %v, allowing for %d later acquisitions",
		c.Name, clientLabel(c.Record), c.Call, c.served, first, due, passed)
	bc.found.locateLast(interval{c.Call, c.served})
	bc.excuseIfStalled(bc.found, interval{first, wait.to})
	return true
}

func isReader(c *call) bool { return c.Mode == history.Shared }

// competitors returns the calls that compete with a set for its locks. The earlier calls may be ahead of the set. The
// later calls were granted during its wait, and are sorted by the time of their grant.
func (bc *boundsChecker) competitors(c *call, wait interval) (earlier, later []*call) {
	for _, name := range bc.namesOf(c) {
		index := bc.indexes[name]
		firstLater := index.order.after(wait.from + bc.order)
		end := max(firstLater, index.order.after(wait.to))
		if !bc.steps.spend(1 + end) {
			return nil, nil
		}
		for i, competitor := range index.calls[:end] {
			isSame := competitor.Client == c.Client && competitor.Call == c.Call
			if i < firstLater && !isSame && competitor.blocksUntil > wait.from {
				earlier = append(earlier, competitor)
			}
			if i >= firstLater && competitor.Kind == history.Hold && competitor.served < wait.to {
				later = append(later, competitor)
			}
		}
	}
	slices.SortStableFunc(later, func(a, b *call) int { return cmp.Compare(a.served, b.served) })
	return earlier, later
}

// setBound returns how long a set may wait once it is first in all its queues, if no competitor holds a lock for longer
// than hold. At each lock in turn, the set may wait for one hold and then yield. After that it waits for one more hold
// with each long reservation.
func (bc *boundsChecker) setBound(c *call, hold time.Duration) time.Duration {
	turn := hold + bc.grant
	bound := bc.shortReservation + bc.enqueue + time.Duration(c.Set+1)*turn
	for reserved := laterReservation; reserved < min(turn, never/reservationGrowth); reserved *= reservationGrowth {
		bound += turn
	}
	return bound
}
