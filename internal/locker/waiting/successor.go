package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
	"github.com/quorumlock/redlock/internal/protocol"
)

// listedWaiters is how many waiters of other Lockers a poll lists at a semaphore with no free slot; see poll.lua.
const listedWaiters = 32

// ChooseSuccessor tells the Machine that this Locker is releasing a permit. It returns the ID of the
// waiter that should receive the permit, or "" to let each node pick the first waiter in its queue.
//
// While permits are released one at a time, all nodes pick the same waiter, in exact queue order. But
// concurrent releases by different Lockers reach the nodes in different orders. Each node would then
// give a slot to a different Locker, and no Locker would have a majority. So an agent that releases
// permits in quick succession designates the successor itself. If two agents designate the same
// waiter, no harm is done: that waiter's Locker gives the second permit to its next call.
func (m *Machine) ChooseSuccessor(now time.Time, topic Topic, slot int) string {
	m.now = now
	a := m.agents[topic]
	if a == nil || a.state != agentHasQuorum || a.callCount == 0 {
		return ""
	}
	if topic.Slots == 1 {
		return "" // The handoffs of a single permit cannot overlap.
	}
	mayOverlap := a.handoffsMayOverlap()
	a.lastPermitReleasedAt = now
	if !mayOverlap {
		return ""
	}

	// Choosing who gets a permit needs a recent copy of the nodes' queues, so a poll is scheduled. It starts a
	// millisecond later at the earliest, because this release would have to wait for a poll that was sent first.
	view := a.viewsByNode.Newest()
	viewAge := now.Sub(view.Clock.PollStart)
	a.pollWithin(max(3*a.propagationGracePeriod()/2-viewAge, time.Millisecond))
	if viewAge > 3*a.propagationGracePeriod() {
		return ""
	}

	// The other Lockers' entries come from an earlier poll. They have been served by now, or soon will be. To
	// compare fairly with them, the arrival times of the local entries are moved back by the age of that poll.
	waiters := a.otherLockersWaiters(view, slot)
	waiters = a.insertLocalWaiters(waiters, viewAge+a.roundTrip)
	return a.designateSuccessor(waiters)
}

// handoffsMayOverlap reports whether this Locker released a permit so recently that the handoff of
// that permit may still be in progress.
func (a *agent) handoffsMayOverlap() bool {
	return a.now().Sub(a.lastPermitReleasedAt) < 2*a.propagationGracePeriod()
}

// pendingGrantsHaveRemovedAllEntries reports whether a majority of the nodes has removed the entries of all waiting
// calls, by handing off different permits. Those nodes no longer notify this Locker of free permits.
func (a *agent) pendingGrantsHaveRemovedAllEntries() bool {
	waiting := a.nonReaderQueue.length()
	if !a.topic.hasSeveralSlots() || waiting == 0 {
		return false
	}
	nodesWithoutEntries := 0
	for i := range a.viewsByNode {
		removed := 0
		for _, grant := range a.pendingGrants {
			// Skip a handoff that precedes the last poll, because that poll has restored the entry.
			if grant.Nodes[i].MessageReceived && grant.Nodes[i].nodeMicros >= a.viewsByNode[i].Clock.NodeMicros {
				removed++
			}
		}
		if removed >= waiting {
			nodesWithoutEntries++
		}
	}
	return nodesWithoutEntries >= a.machine.majority()
}

// designateSuccessor picks one of the first waiters, records that a permit is being handed to that waiter, and
// returns the waiter's ID. waiters must be in the order of arrival. The result is "" if there is none, or if the
// first accepts no handoff.
//
// Always picking the very first would be wrong. All agents act on views that are a few round trips old, so they would
// all send their permits to the same Locker, which would soon have to hand them off again. Instead one of the
// waiters that are about to be served is drawn at random. So each Locker gets the share that it would get in exact order.
func (a *agent) designateSuccessor(waiters []protocol.QueueEntry) string {
	if len(waiters) == 0 || !acceptsPermitByHandoff(waiters[0]) {
		return ""
	}
	candidates := a.aboutToBeServed(waiters)
	drawn := candidates[a.machine.random.IntN(len(candidates))]
	// A Locker serves its own calls in order, so only its first can be the successor.
	lockerID := protocol.LockerIDOf(drawn.Value())
	isOfDrawnLocker := func(waiter protocol.QueueEntry) bool { return protocol.LockerIDOf(waiter.Value()) == lockerID }
	chosen := candidates[slices.IndexFunc(candidates, isOfDrawnLocker)]
	if !acceptsPermitByHandoff(chosen) {
		chosen = candidates[0]
	}
	a.chosenAsSuccessorAtByWaiterID[chosen.Waiter] = a.now()
	return chosen.Waiter
}

// aboutToBeServed returns those of the waiters that a busy semaphore serves before the agents have new views. They have
// arrived so soon after the first that each may take a permit ahead of it; see wouldOvertakeOtherLockersWaiter.
func (a *agent) aboutToBeServed(waiters []protocol.QueueEntry) []protocol.QueueEntry {
	span := min(10*a.roundTrip, maxOvertakingTime+4*a.roundTrip)
	lastTicket := waiters[0].Ticket + uint64(span.Microseconds())
	// Further back only the local waiters are known, and those would get too large a share.
	count := min(len(waiters), listedWaiters)
	for count > 1 && waiters[count-1].Ticket > lastTicket {
		count--
	}
	return waiters[:count]
}

// acceptsPermitByHandoff reports whether the nodes hand a permit off to the waiter with this entry. Sets and Fair
// calls acquire their permits themselves.
func acceptsPermitByHandoff(entry protocol.QueueEntry) bool {
	return !belongsToSet(entry) && !protocol.HasFairMark(entry.Value())
}

// belongsToSet reports whether an entry in a node's queue is that of a set.
func belongsToSet(entry protocol.QueueEntry) bool { return protocol.SetSize(entry.Value()) > 0 }

// wasRecentlyChosenAsSuccessor reports whether this Locker chose the waiter to receive a permit so recently that the
// handoff may still be in progress.
func (a *agent) wasRecentlyChosenAsSuccessor(waiterID string) bool {
	at, ok := a.chosenAsSuccessorAtByWaiterID[waiterID]
	return ok && a.now().Sub(at) < a.propagationGracePeriod()
}

// otherLockersWaiters returns the entries of other Lockers in one node's queue that can use the slot, in order. It skips
// entries that were already chosen to receive a permit.
//
// If that leaves none of a full list, it skips none. Further waiters stand behind the list, most likely of the same
// Lockers. Without a successor the nodes would disagree, and the permit would be idle for many round trips.
func (a *agent) otherLockersWaiters(view *nodeview.View, slot int) []protocol.QueueEntry {
	waiters := make([]protocol.QueueEntry, 0, len(view.OtherEntries))
	for _, other := range view.OtherEntries {
		if !a.wasRecentlyChosenAsSuccessor(other.Waiter) {
			waiters = append(waiters, other)
		}
	}
	if len(waiters) == 0 && len(view.OtherEntries) >= listedWaiters {
		waiters = append(waiters, view.OtherEntries...)
	}
	cannotUseSlot := func(waiter protocol.QueueEntry) bool {
		slotCount := protocol.SlotCount(waiter.Value())
		return slotCount != 0 && slot >= slotCount
	}
	return slices.DeleteFunc(waiters, cannotUseSlot)
}

// insertLocalWaiters inserts the local entries that can receive a permit among the first listedWaiters, as if they had
// arrived earlier by headStart.
func (a *agent) insertLocalWaiters(waiters []protocol.QueueEntry, headStart time.Duration) []protocol.QueueEntry {
	position := 0
	for entry := range a.storableEntries(&a.nonReaderQueue, listedWaiters) {
		if !entry.coveredBySuccessfulPoll || !a.lastPollStoredAnyEntry {
			break // The entry has no token floor to check a grant against, or the nodes would hand it nothing.
		}
		local := entry.asNodeEntry()
		local.Ticket -= uint64(headStart.Microseconds())
		for position < len(waiters) && waiters[position].Before(local) {
			position++
		}
		if position >= listedWaiters {
			break
		}
		// The last one is dropped from a full list, so that the list needs no more memory.
		waiters = slices.Insert(waiters[:min(len(waiters), listedWaiters-1)], position, local)
		position++
	}
	return waiters
}
