package waiting

import (
	"slices"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
	"github.com/quorumlock/redlock/internal/protocol"
)

// wakeCallsThatCanAcquire wakes the calls that can acquire now, according to what the nodes last reported.
func (a *agent) wakeCallsThatCanAcquire() {
	if a.state != agentHasQuorum || a.isAttemptingSlot(nodeview.AllSlots) {
		return
	}
	free := a.viewsByNode.FreeSlots()
	a.trackStalledWaiter(len(free) > 0)
	a.trackUnused()
	// Watchers for which enough is free rejoin first, because they may have come before the calls in the queue.
	a.advanceWatchers()
	if a.topic.isLock() {
		a.wakeReadersThatCanAcquire()
		a.wakeFirstWriterIfItCanAcquire()
	} else {
		a.assignFreeSlotsAndWakeCalls(free)
	}
	a.hasUnassignedSlot = len(a.viewsByNode.FreeSlots()) > 0
}

// wakeForAttempt wakes a call so that the call tries to acquire a slot, or nodeview.AllSlots. The
// call's entries stay out of the local queues until the call reports AttemptFailed.
func (m *Machine) wakeForAttempt(wakeup Wakeup, slot int) {
	c := wakeup.Call
	c.setState(callAttempting)
	for _, entry := range c.entries {
		if entry.agent.passedWaiterMayBeDead() {
			wakeup.ForbidsHandoff = true
		}
		entry.agent.forgetGivenWay(entry)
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
		return view.SlotsNeededAhead(entry.asNodeEntry(), entry.isReader(), a.queueHasStalled()) == 0
	})
}

// wakeReadersThatCanAcquire wakes the readers that arrived before the first writer, if the lock admits readers.
// Calls at the head of either queue that are about to give up are passed over.
func (a *agent) wakeReadersThatCanAcquire() {
	writer := a.firstWithTimeLeft(&a.nonReaderQueue)
	firstReader := a.firstWithTimeLeft(&a.readerQueue)
	for reader := range a.readerQueue.all {
		if reader.arrivedBefore(firstReader) {
			continue
		}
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
	writer := a.firstWithTimeLeft(&a.nonReaderQueue)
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
	reader := a.firstWithTimeLeft(&a.readerQueue)
	// A node may have offered the lock to an earlier local call that has lost its place under overload. Another Locker's
	// writer may stand between the two. If the last poll cannot have listed it, the call waits for the next poll.
	isFreeForWriter := func(view *nodeview.View) bool {
		return view.HasFreeSlot() && !view.MayHideWriterAheadOf(writer.asNodeEntry())
	}
	switch {
	case a.readerAttemptsInProgress > 0 || reader != nil && reader.arrivedBefore(writer):
		return noneAvailable
	case a.isFirstOnMajority(writer, isFreeForWriter):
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
	first := a.firstWithTimeLeft(&a.nonReaderQueue)
	for entry := range a.nonReaderQueue.all {
		if entry.arrivedBefore(first) {
			continue
		}
		if !entry.coveredBySuccessfulPoll || othersWait && !entry.storedOnNodes {
			// The entry's position in line is unknown until a poll. Waiters of other Lockers may be ahead of the
			// entry, or may not know about it.
			if len(free) > 0 && !a.isBackingOff() && a.slotsNeededByEarlierWaiters(entry) < len(free) {
				a.pollNow()
			}
			return
		}
		slotsAhead := a.slotsNeededByEarlierWaiters(entry)
		freeForEntry := len(free) - slotsAhead
		if entry.call.Fair && slotsAhead > protocol.MaxSlotsAheadOfFair {
			freeForEntry = 0
		}
		if entry.call.Kind == Set {
			entry.recordSlotsSeenFree(free)
			a.updateAndAdvanceFirstInLineSet(entry, availabilityOf(freeForEntry, entry.call.Size))
			return
		}
		if freeForEntry <= 0 {
			return
		}
		slot := a.slotFor(entry, free, slotsAhead)
		a.machine.wakeForAttempt(Wakeup{Call: entry.call, Reason: Turn, Slot: slot}, slot)
		free = slices.DeleteFunc(free, func(other int) bool { return other == slot })
	}
}

// slotFor returns the free slot that an entry asks for, if the waiters of other Lockers need slotsAhead slots first.
func (a *agent) slotFor(entry *queueEntry, free []int, slotsAhead int) int {
	if !entry.call.isFairForPermit() {
		return free[slotsAhead]
	}
	left := slices.Clone(free)
	for range slotsAhead {
		index := protocol.IndexOfSlotFor(a.viewsByNode.FirstOtherWithFreeSlot(), left)
		left = slices.Delete(left, index, index+1)
	}
	return left[protocol.IndexOfSlotFor(entry.asNodeEntry(), left)]
}

// slotsNeededByEarlierWaiters returns how many free slots an entry must leave to earlier waiters outside the local
// queues.
func (a *agent) slotsNeededByEarlierWaiters(entry *queueEntry) int {
	return a.viewsByNode.PermitsNeededAhead(entry.asNodeEntry(), a.queueHasStalled())
}
