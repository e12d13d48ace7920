package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/waiting/nodeview"
	"github.com/quorumlock/redlock/node"
)

// stalledWaiter is another Locker's waiter that is first for a free slot but does not acquire the
// slot. Older clients cause this: they keep their entries even if they reach only a minority of the nodes.
type stalledWaiter struct {
	// waiterID identifies the waiter, and is "" if no waiter is stalled.
	waiterID string
	// stalledFor is how long the waiter had left the slot untaken at updatedAt. Time during which the waiter
	// was behind a local call does not count.
	stalledFor time.Duration
	updatedAt  time.Time
	// isBehindLocalCall is true if a local call comes before the waiter, such as a set that has reserved the slot.
	isBehindLocalCall bool
}

// stallTime returns how long the waiter has left the slot untaken, provided nothing has changed since updatedAt.
func (w stalledWaiter) stallTime(now time.Time) time.Duration {
	if w.isBehindLocalCall {
		return w.stalledFor
	}
	return w.stalledFor + now.Sub(w.updatedAt)
}

// trackStalledWaiter records which waiter of another Locker is first for a free slot, and for how long.
func (a *agent) trackStalledWaiter(anySlotFree bool) {
	var first node.QueueEntry
	if anySlotFree {
		first = a.viewsByNode.FirstOtherWithFreeSlot()
	}
	if belongsToSet(first) {
		first.Waiter = "" // A set is never skipped, because it gives way by itself when its reservation ends.
	}
	if first.Waiter == "" {
		a.stalledWaiter = stalledWaiter{}
		return
	}
	updated := stalledWaiter{waiterID: first.Waiter, updatedAt: a.now(), isBehindLocalCall: a.hasNonReaderAheadOf(first)}
	if updated.waiterID == a.stalledWaiter.waiterID {
		updated.stalledFor = a.stalledWaiter.stallTime(a.now())
	}
	a.stalledWaiter = updated
}

// hasNonReaderAheadOf reports whether a local call other than a reader is known to come before another Locker's
// entry. A local entry that no poll has covered has no ticket to compare yet.
func (a *agent) hasNonReaderAheadOf(other node.QueueEntry) bool {
	local := a.nonReaderQueue.first()
	return local != nil && local.coveredBySuccessfulPoll && local.asNodeEntry().Before(other)
}

// whomToSkip returns which earlier waiters the entry may overtake, because one of them has left a free slot unused.
//
// After a heartbeat that is the stalled waiter's Locker alone. A Fair call waits longer: until the entry of a silent
// waiter would have expired. The waiters in between keep their turn, and each takes it within twice that time. If the
// slot is still unused then, they have stalled too.
func (a *agent) whomToSkip(entry *queueEntry) nodeview.Skip {
	if a.stalledWaiter.waiterID == "" {
		return nodeview.SkipNobody
	}
	heartbeat := a.machine.cfg.Heartbeat
	fairTimeout := heartbeat + a.machine.maxEntryLifetime()
	switch stalledFor := a.stalledWaiter.stallTime(a.now()); {
	case stalledFor >= 2*fairTimeout:
		return nodeview.SkipEverybody
	case stalledFor >= fairTimeout, stalledFor >= heartbeat && !entry.call.Fair:
		return nodeview.SkipFirstLocker
	}
	return nodeview.SkipNobody
}
