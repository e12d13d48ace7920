package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// stalledWaiter is another Locker's waiter that is first for a free slot but does not acquire the
// slot. It may reach other nodes than this Locker, and find a stale key there for as long as a lease lasts.
type stalledWaiter struct {
	// waiterID identifies the waiter, and is "" if no waiter is stalled.
	waiterID string
	// stalledFor is how long the waiter had left the slot untaken at updatedAt, including any time that it has inherited.
	// Time during which the waiter was behind a local call does not count.
	stalledFor time.Duration
	// inherited is the part of stalledFor that comes from earlier waiters.
	inherited time.Duration
	updatedAt time.Time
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
	var first protocol.QueueEntry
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
		updated.inherited = a.stalledWaiter.inherited
	} else if a.nextWaiterInheritsStall() {
		// The time since the last update does not count, because the earlier waiter may have held the lock during it.
		updated.stalledFor = a.stalledWaiter.stalledFor
		updated.inherited = updated.stalledFor
	}
	a.stalledWaiter = updated
}

// nextWaiterInheritsStall reports whether the stall time carries over when another waiter becomes first. A node that is
// not known to be free may have a stale key, which can block many waiters that each give up too soon to count as
// stalled. Nothing carries over with several slots, because the earlier waiter may have acquired a different slot.
func (a *agent) nextWaiterInheritsStall() bool {
	if a.topic.hasSeveralSlots() {
		return false
	}
	for i := range a.viewsByNode {
		if !a.viewsByNode[i].HasFreeSlot() {
			return true
		}
	}
	return false
}

// hasNonReaderAheadOf reports whether a local call other than a reader is known to come before another Locker's
// entry. A local entry that no poll has covered has no ticket to compare yet.
func (a *agent) hasNonReaderAheadOf(other protocol.QueueEntry) bool {
	local := a.nonReaderQueue.first()
	return local != nil && local.coveredBySuccessfulPoll && local.asNodeEntry().Before(other)
}

// queueHasStalled reports whether local calls may pass the waiters of other Lockers, because the first has left a slot
// unused for too long. The entry of a dead waiter lapses before that, so a death does not disturb the order unless the
// waiter has inherited stall time.
func (a *agent) queueHasStalled() bool {
	return a.stalledWaiter.waiterID != "" && a.stalledWaiter.stallTime(a.now()) >= a.machine.stallLimit()
}

// passedWaiterMayBeDead reports whether the queue has stalled only because its first waiter inherited stall time.
// If that waiter is dead, its entry has not had the time to lapse.
func (a *agent) passedWaiterMayBeDead() bool {
	ownStallTime := a.stalledWaiter.stallTime(a.now()) - a.stalledWaiter.inherited
	return a.queueHasStalled() && ownStallTime < a.machine.stallLimit()
}

// stallLimit returns how long the first waiter may leave a slot unused.
func (m *Machine) stallLimit() time.Duration { return m.maxEntryLifetime() + m.cfg.Heartbeat }
