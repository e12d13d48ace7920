package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/waiting/nodeview"
	"github.com/quorumlock/redlock/node"
)

// wakeCallsThatCanAcquire wakes the calls that can acquire now, according to what the nodes last reported.
func (a *agent) wakeCallsThatCanAcquire() {
	if a.state != agentHasQuorum || a.isAttemptingSlot(nodeview.AllSlots) {
		return
	}
	free := a.viewsByNode.FreeSlots()
	a.trackStalledWaiter(len(free) > 0)
	if a.topic.isLock() {
		a.wakeReadersThatCanAcquire()
		a.wakeFirstWriterIfItCanAcquire()
	} else {
		a.assignFreeSlotsAndWakeCalls(free)
	}
	a.hasUnassignedSlot = len(a.viewsByNode.FreeSlots()) > 0
	a.updateAndAdvanceYieldedSets()
}

// wakeForAttempt wakes a call so that the call tries to acquire a slot, or nodeview.AllSlots. The
// call's entries stay out of the local queues until the call reports AttemptFailed.
func (m *Machine) wakeForAttempt(wakeup Wakeup, slot int) {
	c := wakeup.Call
	if c.state == callYielding {
		m.rejoinQueues(c)
	}
	c.setState(callAttempting)
	for _, entry := range c.entries {
		entry.agent.beginAttempt(entry, slot)
	}
	m.emitWakeup(wakeup)
}

// isFirstOnMajority reports whether, on a majority of the nodes, the condition holds and the entry need not wait
// for another waiter. The result is false until a poll has covered the entry.
func (a *agent) isFirstOnMajority(entry *queueEntry, condition func(*nodeview.View) bool) bool {
	return entry.coveredBySuccessfulPoll && a.viewsByNode.OnMajority(func(view *nodeview.View) bool {
		if !condition(view) {
			return false
		}
		return view.SlotsNeededAhead(entry.asNodeEntry(), entry.isReader()) == 0 || a.maySkipStalledWaiter(entry)
	})
}

// wakeReadersThatCanAcquire wakes the readers that arrived before the first writer, if the lock admits readers.
func (a *agent) wakeReadersThatCanAcquire() {
	writer := a.nonReaderQueue.first()
	for reader := range a.readerQueue.all {
		if writer != nil && writer.arrivedBefore(reader) {
			return
		}
		if !a.isFirstOnMajority(reader, (*nodeview.View).AdmitsReaders) {
			if !reader.coveredBySuccessfulPoll && a.viewsByNode.OnMajority((*nodeview.View).AdmitsReaders) &&
				!a.isBackingOff() {
				a.pollNow()
			}
			return
		}
		a.machine.wakeForAttempt(Wakeup{Call: reader.call, Reason: Turn}, nodeview.AllSlots)
	}
}

// wakeFirstWriterIfItCanAcquire wakes the first local writer if the lock is free and nobody arrived earlier.
func (a *agent) wakeFirstWriterIfItCanAcquire() {
	writer := a.nonReaderQueue.first()
	if writer == nil {
		return
	}
	available := a.lockAvailability(writer)
	if writer.call.Kind == Set {
		a.updateAndAdvanceFirstInLineSet(writer, available)
	} else if available == fullyAvailable {
		a.machine.wakeForAttempt(Wakeup{Call: writer.call, Reason: Turn}, nodeview.AllSlots)
	}
}

// lockAvailability returns whether the first local writer can acquire the lock. A lock that readers
// hold counts as partly available, because the writer then keeps later readers out.
func (a *agent) lockAvailability(writer *queueEntry) availability {
	reader := a.readerQueue.first()
	switch {
	case a.readerAttemptsInProgress > 0 || reader != nil && reader.arrivedBefore(writer):
		return noneAvailable
	case a.isFirstOnMajority(writer, (*nodeview.View).HasFreeSlot):
		return fullyAvailable
	case a.isFirstOnMajority(writer, (*nodeview.View).AdmitsReaders):
		return partlyAvailable
	}
	return noneAvailable
}

// assignFreeSlotsAndWakeCalls assigns the n-th free slot to the n-th waiter in the nodes' queues (R15). All
// agents count in the same way, so they request different slots.
func (a *agent) assignFreeSlotsAndWakeCalls(free []int) {
	a.extraEntriesToStore = min(len(free), maxEntriesOnNodesPerQueue)
	othersWait := a.viewsByNode.OthersWait()
	woken := 0
	for entry := range a.nonReaderQueue.all {
		if !entry.coveredBySuccessfulPoll || othersWait && !entry.storedOnNodes {
			// The entry's position in line is unknown until a poll. Waiters of other Lockers may be ahead of the
			// entry, or may not know about it.
			if woken < len(free) && !a.isBackingOff() && a.slotsNeededByEarlierWaiters(entry)+woken < len(free) {
				a.pollNow()
			}
			return
		}
		rank := a.slotsNeededByEarlierWaiters(entry) + woken
		if entry.call.Kind == Set {
			a.updateAndAdvanceFirstInLineSet(entry, availabilityOf(len(free)-rank, entry.call.Size))
			return
		}
		if rank >= len(free) {
			return
		}
		a.machine.wakeForAttempt(Wakeup{Call: entry.call, Reason: Turn, Slot: free[rank]}, free[rank])
		woken++
	}
}

// slotsNeededByEarlierWaiters returns how many free slots an entry must leave to earlier waiters outside the local
// queues.
func (a *agent) slotsNeededByEarlierWaiters(entry *queueEntry) int {
	if a.maySkipStalledWaiter(entry) {
		return 0
	}
	return a.viewsByNode.PermitsNeededAhead(entry.asNodeEntry())
}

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
		first.Waiter = "" // A set is never skipped, because it yields by itself when its reservation ends.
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

// maySkipStalledWaiter reports whether the entry may overtake another Locker's waiter that has left a free slot
// unused for too long. A Fair call waits longer: until that waiter's entry would have expired without polls.
func (a *agent) maySkipStalledWaiter(entry *queueEntry) bool {
	timeout := a.machine.cfg.Heartbeat
	if entry.call.Fair {
		timeout += a.machine.maxEntryLifetime()
	}
	return a.stalledWaiter.waiterID != "" && a.stalledWaiter.stallTime(a.now()) >= timeout
}
