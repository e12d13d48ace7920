package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

// updateView stores what node i replied to a poll, unless the node's reply to a later poll is already stored.
func (a *agent) updateView(poll *Poll, i int, reply protocol.Reply) {
	view := &a.viewsByNode[i]
	if poll.number < view.PollNumber {
		return
	}
	if !isSuccess(reply) {
		// A request that was withdrawn before it was sent says nothing about the node.
		if reply.Err != nodeerror.ErrWithdrawn {
			*view = nodeview.View{PollNumber: poll.number, Clock: view.Clock}
		}
		return
	}
	previous := *view
	*view = nodeview.View{
		PollNumber:      poll.number,
		Clock:           a.machine.nodeClocks.NextSample(a.now(), previous.Clock, poll.startedAt, &reply),
		FreeSlots:       slices.Clone(reply.Free),
		HeldByReaders:   reply.Holder == protocol.ReadersMarkerIn(a.machine.cfg.Namespace),
		HasForeignValue: protocol.IsForeign(reply.Holder),
		OtherEntries:    a.otherLockersEntriesAndRemoveStaleOwn(reply.QueueEntries),
	}
	// An incomplete view holds calls back, so a poll must be due that removes the leftover entry.
	if a.topic.isLock() && len(a.waiterIDsToRemove) > 0 {
		view.RecordEndOfList(reply.QueueEntries)
	}
	lockIsFree := a.topic.isLock() && len(reply.Free) > 0
	if reply.Left >= 0 && !lockIsFree {
		// The node rounds the remaining time down to whole milliseconds.
		view.NextExpiry = a.now().Add(reply.Left + time.Millisecond)
	}
	for slot, lastStalePoll := range a.lastStalePollByAttemptedSlot {
		if poll.number <= lastStalePoll {
			view.MarkTaken(slot, false)
		}
	}
	view.KeepNewerOffers(&previous)
}

// otherLockersEntriesAndRemoveStaleOwn returns the queue entries in a node's reply that are not this agent's own. If
// the node still lists an own entry that should be gone, the removal of that entry is repeated.
func (a *agent) otherLockersEntriesAndRemoveStaleOwn(listed []protocol.QueueEntry) (others []protocol.QueueEntry) {
	for _, nodeEntry := range listed {
		entry := a.machine.entriesByValuePrefix[protocol.Stem(nodeEntry.Value())]
		switch {
		case entry == nil || entry.agent != a:
			others = append(others, nodeEntry)
		case !entry.storedOnNodes || entry.waiterID != nodeEntry.Waiter:
			a.repeatRemovalFromNodes(nodeEntry.Waiter)
		}
	}
	return others
}

// handleFreeSlotMessage handles the message of node i that a key is free, and that the entry is first in line or
// is that of a watcher.
func (a *agent) handleFreeSlotMessage(i int, entry *queueEntry, msg protocol.Message) {
	view := &a.viewsByNode[i]
	slot, slotKnown := a.topic.slotOf(msg.Key)
	switch {
	case msg.At < view.Clock.NodeMicros:
		return // The node has replied to a poll since it made the offer.
	case entry.awaitsPollAfterFairTurn():
		return
	case !slotKnown || !entry.storedOnNodes:
		// Either the offer names no slot of this semaphore, or the entry has left the queue.
		// A poll finds the free slot, and makes the nodes offer the slot to the next waiter.
		a.nextPollWakesOtherLockers = true
		if !entry.storedOnNodes {
			// The node may have the entry under an earlier value, and would offer the slot to that after every poll.
			a.repeatRemovalFromNodes(protocol.WaiterName(msg.Value, entry.handoffTTL))
		}
		a.pollNow()
		return
	case entry.hasGivenWay:
		view.RecordRelease(slot)
		a.advanceWatchers()
		return
	case a.isAttemptingSlot(slot):
		return // The poll that follows the attempt will show whether the slot is still free.
	}
	view.RecordOffer(a.now(), msg.At, slot, entry.asNodeEntry())
	a.wakeCallsThatCanAcquire()

	switch {
	case entry.awaitsPollAfterFairTurn():
	case !a.topic.isLock() && slices.ContainsFunc(a.viewsByNode.FreeSlots(), a.isNewlyFree):
		// A release notifies only the first waiter, so this Locker must have the others told about the slots that
		// it does not need. It does so only for newly freed slots. The poll causes further messages, so the
		// Lockers would otherwise wake each other forever.
		a.nextPollWakesOtherLockers = true
		a.pollNow()
	case view.MayHideWriters() && !entry.inLocalQueue() && a.readerQueue.first() != nil:
		a.pollNow() // Only a poll can show whether a writer is queued ahead of the remaining readers.
	case entry.inLocalQueue() && entry.availability != fullyAvailable:
		a.pollWithin(a.propagationGracePeriod()) // The offers of the other nodes may have been lost.
	}
}

// isNewlyFree reports whether a slot that is free now was not among the free slots after the last poll.
func (a *agent) isNewlyFree(slot int) bool {
	return !slices.Contains(a.unassignedSlotsAfterLastPoll, slot)
}
