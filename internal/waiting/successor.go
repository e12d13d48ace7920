package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/waiting/nodeview"
	"github.com/quorumlock/redlock/node"
)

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
		return "" // The hand-overs of a single permit cannot overlap.
	}
	mayOverlap := a.handOversMayOverlap()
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

	candidates := a.firstEntryOfEachLocker(view, slot)
	for local := range a.storableEntries(&a.nonReaderQueue, 1) {
		if !local.coveredBySuccessfulPoll || !a.lastPollStoredAnyEntry {
			break // The entry has no token floor to check a grant against, or the nodes would hand it nothing.
		}
		// The other Lockers' entries come from an earlier poll. They have been served by now, or soon will be. To
		// compare fairly with them, the local entry's arrival time is moved back by the age of that poll.
		candidate := local.asNodeEntry()
		candidate.Ticket -= uint64((viewAge + a.roundTrip).Microseconds())
		candidates = append(candidates, candidate)
	}
	return a.designateSuccessor(candidates)
}

// handOversMayOverlap reports whether this Locker released a permit so recently that the hand-over of
// that permit may still be in progress.
func (a *agent) handOversMayOverlap() bool {
	return a.now().Sub(a.lastPermitReleasedAt) < 2*a.propagationGracePeriod()
}

// designateSuccessor picks one of the earliest candidates, records that a permit is being handed to
// that waiter, and returns the waiter's ID. The result is "" if there is no candidate, or if the
// earliest candidate accepts no hand-over.
//
// Always picking the very first candidate would be wrong. All agents act on views that are a few round
// trips old, so they would all send their permits to the same Locker until that Locker has far too
// many. Adding a random delay to each ticket spreads the permits, and still favors the Lockers that
// have waited longest.
func (a *agent) designateSuccessor(candidates []node.QueueEntry) string {
	maxJitter := uint64(min(5*a.roundTrip, maxOvertakingTime).Microseconds())
	var earliest, chosen node.QueueEntry
	for _, candidate := range candidates {
		if earliest.Waiter == "" || candidate.Before(earliest) {
			earliest = candidate
		}
		candidate.Ticket += a.machine.random.Uint64N(maxJitter + 1)
		if acceptsPermitByHandOver(candidate) && (chosen.Waiter == "" || candidate.Before(chosen)) {
			chosen = candidate
		}
	}
	if chosen.Waiter == "" || !acceptsPermitByHandOver(earliest) {
		return ""
	}
	a.chosenAsSuccessorAtByWaiterID[chosen.Waiter] = a.now()
	return chosen.Waiter
}

// acceptsPermitByHandOver reports whether the nodes hand a permit over to the waiter with this entry. Sets and Fair
// calls acquire their permits themselves.
func acceptsPermitByHandOver(entry node.QueueEntry) bool {
	return !belongsToSet(entry) && !protocol.HasFairMark(entry.Value())
}

// belongsToSet reports whether an entry in a node's queue is that of a set.
func belongsToSet(entry node.QueueEntry) bool { return protocol.SetSize(entry.Value()) > 0 }

// wasRecentlyChosenAsSuccessor reports whether this Locker chose the waiter to receive a permit so recently that the
// hand-over may still be in progress.
func (a *agent) wasRecentlyChosenAsSuccessor(waiterID string) bool {
	at, ok := a.chosenAsSuccessorAtByWaiterID[waiterID]
	return ok && a.now().Sub(at) < a.propagationGracePeriod()
}

// firstEntryOfEachLocker returns the first entry of each other Locker in one node's queue. It skips entries that
// cannot use the slot, or that were already chosen to receive a permit.
func (a *agent) firstEntryOfEachLocker(view *nodeview.View, slot int) (firsts []node.QueueEntry) {
	seen := make(map[string]bool)
	for _, other := range view.OtherEntries {
		value := other.Value()
		lockerID := protocol.LockerIDOf(value)
		slotCount := protocol.SlotCount(value)
		canUseSlot := slotCount == 0 || slot < slotCount
		if !seen[lockerID] && canUseSlot && !a.wasRecentlyChosenAsSuccessor(other.Waiter) {
			seen[lockerID] = true
			firsts = append(firsts, other)
		}
	}
	return firsts
}
