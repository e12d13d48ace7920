package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// This file adapts the progress checks to joined sets. A joined set acquires the names of one Locker after another, and
// starts over if one is held. So it has no fixed place in the queues, and holds names that the history does not show.

// longestBackoff is the longest pause between two attempts of a call.
const longestBackoff = 150 * time.Millisecond

func (c *call) isJoined() bool { return c.uses(fault.JoinedFeature) }

// joinedUse returns the time during which the attempts of a joined set may keep any of its names from other calls. The
// release after its last attempt may split a name among the waiters.
func joinedUse(c *call, b bounds) interval {
	return interval{c.Call, c.served + b.round + b.lockSplit}
}

// meetsJoinedSet reports whether a joined set, which may be c itself, waited for a name of c during the given time.
func (v *view) meetsJoinedSet(c *call, wait interval) bool {
	isJoinedWaiter := func(set *call) bool { return set.Call < wait.to && set.served > wait.from && set.isJoined() }
	return v.plan.MayUse(fault.JoinedFeature) && slices.ContainsFunc(v.namesOf(c), func(name string) bool {
		sets := v.indexes[name].sets
		return v.steps.spend(len(sets)) && slices.ContainsFunc(sets, isJoinedWaiter)
	})
}

// findIdleJoinedSets adds a finding for each joined set that kept waiting while no other call held or wanted its names.
func (v *view) findIdleJoinedSets(calls []*call) {
	allowed := longestBackoff + v.heartbeat + 2*(v.enqueue+v.grant)
	for _, c := range calls {
		if !c.isJoined() || !c.waits() || len(v.found) >= maxFindings {
			continue
		}
		for _, idle := range v.uncontendedWaits(c) {
			if idle.to-idle.from > allowed && !v.toleratesLateSet(c, idle.from+allowed) {
				v.found.add(Idle, about(c.Record),
					"%s were free and uncontended from %v to %v, but the multilock.Join call by %s kept waiting (limit %v)",
					strings.Join(c.Names, " and "), idle.from, idle.to, who(c.Record), allowed)
			}
		}
	}
}

// uncontendedWaits returns the times at which c was the only call for its names, and the bounds of the view applied.
func (v *view) uncontendedWaits(c *call) (times []interval) {
	for _, wait := range within(v.applies(c.Client), interval{c.Call, c.served}) {
		var contended []interval
		for _, name := range v.namesOf(c) {
			contended = append(contended, within(v.indexes[name].crowded[history.Exclusive], wait)...)
		}
		if !v.steps.spend(1 + len(contended)) {
			return nil
		}
		times = append(times, within(outside(contended), wait)...)
	}
	return times
}
