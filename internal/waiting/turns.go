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
	free := a.views.FreeSlots()
	a.trackStalledWaiter(len(free) > 0)
	if a.topic.isLock() {
		a.giveTurnsToReaders()
		a.giveTurnToWriter()
	} else {
		a.giveTurnsForPermits(free)
	}
	a.hasUnassignedSlot = len(a.views.FreeSlots()) > 0
	a.updateYieldedSets()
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
	return entry.polled && a.views.OnMajority(func(view *nodeview.View) bool {
		if !condition(view) {
			return false
		}
		return view.SlotsNeededAhead(entry.asNodeEntry(), entry.isReader()) == 0 || a.maySkipStalledWaiter(entry)
	})
}

// giveTurnsToReaders wakes the readers that arrived before the first writer, if the lock admits readers.
func (a *agent) giveTurnsToReaders() {
	writer := a.writers.first()
	for reader := range a.readers.all {
		if writer != nil && writer.arrivedBefore(reader) {
			return
		}
		if !a.isFirstOnMajority(reader, (*nodeview.View).AdmitsReaders) {
			if !reader.polled && a.views.OnMajority((*nodeview.View).AdmitsReaders) && !a.isBackingOff() {
				a.pollNow()
			}
			return
		}
		a.machine.wakeForAttempt(Wakeup{Call: reader.call, Reason: Turn}, nodeview.AllSlots)
	}
}

// giveTurnToWriter wakes the first local writer if the lock is free and nobody arrived earlier.
func (a *agent) giveTurnToWriter() {
	writer := a.writers.first()
	if writer == nil {
		return
	}
	available := a.lockAvailability(writer)
	if writer.call.Kind == Set {
		a.updateLeadingSet(writer, available)
	} else if available == fullyAvailable {
		a.machine.wakeForAttempt(Wakeup{Call: writer.call, Reason: Turn}, nodeview.AllSlots)
	}
}

// lockAvailability returns whether the first local writer can acquire the lock. A lock that readers
// hold counts as partly available, because the writer then keeps later readers out.
func (a *agent) lockAvailability(writer *queueEntry) availability {
	reader := a.readers.first()
	switch {
	case a.readerAttempts > 0 || reader != nil && reader.arrivedBefore(writer):
		return noneAvailable
	case a.isFirstOnMajority(writer, (*nodeview.View).HasFreeSlot):
		return fullyAvailable
	case a.isFirstOnMajority(writer, (*nodeview.View).AdmitsReaders):
		return partlyAvailable
	}
	return noneAvailable
}

// giveTurnsForPermits assigns the n-th free slot to the n-th waiter in the nodes' queues (R15). All
// agents count in the same way, so they request different slots.
func (a *agent) giveTurnsForPermits(free []int) {
	a.extraStoredEntries = min(len(free), maxEntriesOnNodesPerQueue)
	othersWait := a.views.OthersWait()
	woken := 0
	for entry := range a.writers.all {
		if !entry.polled || othersWait && !entry.storedOnNodes {
			// The entry's position in line is unknown until a poll. Waiters of other Lockers may be ahead of the
			// entry, or may not know about it.
			if woken < len(free) && !a.isBackingOff() && a.slotsNeededAhead(entry)+woken < len(free) {
				a.pollNow()
			}
			return
		}
		rank := a.slotsNeededAhead(entry) + woken
		if entry.call.Kind == Set {
			a.updateLeadingSet(entry, availabilityOf(len(free)-rank, entry.call.Size))
			return
		}
		if rank >= len(free) {
			return
		}
		a.machine.wakeForAttempt(Wakeup{Call: entry.call, Reason: Turn, Slot: free[rank]}, free[rank])
		woken++
	}
}

// slotsNeededAhead returns how many free slots an entry must leave to earlier waiters outside the local queues.
func (a *agent) slotsNeededAhead(entry *queueEntry) int {
	if a.maySkipStalledWaiter(entry) {
		return 0
	}
	return a.views.SlotsNeededAhead(entry.asNodeEntry(), entry.isReader())
}

// stalledWaiter is another Locker's waiter that is first for a free slot but does not acquire the
// slot. Older clients cause this: they keep their entries even if they reach only a minority of the nodes.
type stalledWaiter struct {
	// waiterID identifies the waiter, and is "" if no waiter is stalled.
	waiterID string
	// since is when the agent first saw the waiter in front of a free slot.
	since time.Time
}

// trackStalledWaiter records which waiter of another Locker is first for a free slot, and since when.
func (a *agent) trackStalledWaiter(anySlotFree bool) {
	var first node.QueueEntry
	if anySlotFree {
		first = a.views.FirstOtherWithFreeSlot()
	}
	if belongsToSet(first) {
		first.Waiter = "" // A set is never skipped, because it yields by itself when its reservation ends.
	}
	if first.Waiter != a.stalledWaiter.waiterID {
		a.stalledWaiter = stalledWaiter{waiterID: first.Waiter, since: a.now()}
	}
}

// maySkipStalledWaiter reports whether the entry may overtake another Locker's waiter that has left a free slot
// unused for too long. A Fair call waits longer: until that waiter's entry would have expired without polls.
func (a *agent) maySkipStalledWaiter(entry *queueEntry) bool {
	timeout := a.machine.cfg.Heartbeat
	if entry.call.Fair {
		timeout += a.machine.maxEntryLifetime()
	}
	return a.stalledWaiter.waiterID != "" && a.now().Sub(a.stalledWaiter.since) >= timeout
}
