package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// This file adapts the progress checks to joined sets (multilock.Join). A joined set acquires its locks one Locker at a
// time, and starts over if a lock is held. It therefore has no fixed position in the queues, and temporarily holds
// locks that the history does not show.

// longestBackoff is the longest pause between two attempts of a call.
const longestBackoff = 150 * time.Millisecond

func (c *call) isJoined() bool { return c.uses(fault.JoinedFeature) }

// joinedUse returns the interval in which the attempts of a joined set may block other calls for its locks. The release
// after its last attempt may split a lock among the waiters.
func joinedUse(c *call, b bounds) interval {
	return interval{c.Call, c.served + b.round + b.lockSplit}
}

// overlapsJoinedSet reports whether a joined set, which may be c itself, waited for a lock of c during the interval.
func (bc *boundsChecker) overlapsJoinedSet(c *call, wait interval) bool {
	isJoinedWaiter := func(set *call) bool { return set.Call < wait.to && set.served > wait.from && set.isJoined() }
	return bc.plan.MayUse(fault.JoinedFeature) && slices.ContainsFunc(bc.namesOf(c), func(name string) bool {
		sets := bc.indexes[name].sets
		return bc.steps.spend(len(sets)) && slices.ContainsFunc(sets, isJoinedWaiter)
	})
}

// findIdleJoinedSets adds a finding for each joined set that kept waiting while no other call held or wanted its names.
func (bc *boundsChecker) findIdleJoinedSets(calls []*call) {
	allowed := longestBackoff + bc.heartbeat + 2*(bc.enqueue+bc.grant)
	for _, c := range calls {
		if !c.isJoined() || !c.waits() || len(bc.found) >= maxFindings {
			continue
		}
		for _, idle := range bc.uncontendedWaits(c) {
			if idle.to-idle.from > allowed && !bc.toleratesLateSet(c, idle.from+allowed) {
				bc.found.add(Idle, recordList(c.Record),
					"%s were free and uncontended from %v to %v, but the multilock.Join call by %s kept waiting (limit %v)",
					strings.Join(c.Names, " and "), idle.from, idle.to, clientLabel(c.Record), allowed)
				bc.found.locateLast(idle)
			}
		}
	}
}

// uncontendedWaits returns the intervals in which c was the only call for its locks and the checker's bounds applied.
func (bc *boundsChecker) uncontendedWaits(c *call) (times []interval) {
	for _, wait := range within(bc.applies(c.Client), interval{c.Call, c.served}) {
		var contended []interval
		for _, name := range bc.namesOf(c) {
			contended = append(contended, within(bc.indexes[name].contended[history.Exclusive], wait)...)
		}
		if !bc.steps.spend(1 + len(contended)) {
			return nil
		}
		times = append(times, within(outside(contended), wait)...)
	}
	return times
}
