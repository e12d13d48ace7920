// Package nodeview stores the last known state of one lock or semaphore on each node: which slots are free, and which
// waiters of other Lockers are queued (R13, R14, R15). A lock is treated as a semaphore whose only slot is 0. The
// package does no I/O and reads no clock.
//
// A [View] describes one node. Each poll reply replaces it, and offers update it between polls. An offer is a node's
// message that a slot is free and that a particular queue entry is next. [Views] answers queries about a majority of
// the nodes.
//
// Acting on a stale view costs a failed round but cannot break mutual exclusion, because the nodes vote on every round.
package nodeview

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeclock"
	"github.com/quorumlock/redlock/internal/protocol"
)

// AllSlots replaces a slot number when a call is not after one particular slot of a semaphore. That is the case
// for a lock, and for several permits at once.
const AllSlots = -1

// View is what is known about a lock or semaphore on one node. It comes from the node's latest reply to a poll,
// and from the node's later messages about free slots (offers).
type View struct {
	// PollNumber is the sequence number of the poll that the view is based on.
	PollNumber int
	// Clock relates the node's clock to the local clock, as of the node's latest successful reply.
	Clock nodeclock.Sample
	// FreeSlots lists the free slots in ascending order.
	FreeSlots []int
	// HeldByReaders is true if the lock is held in shared mode.
	HeldByReaders bool
	// HasForeignValue is true if the poll has found a value of another library in the key of the lock.
	HasForeignValue bool
	// OtherEntries lists the node's first queue entries, in order, without those of the Locker's own local queues.
	OtherEntries []protocol.QueueEntry
	// NextExpiry is the local time at which a held slot may expire, or zero if no slot will.
	NextExpiry time.Time

	// releasedSlots lists the slots of whose release the node has told a local watcher since the poll.
	releasedSlots []int
	// offerNodeMicros is the node's time, in µs, in its latest message about a free slot. It is 0 if no such
	// message has arrived since the poll.
	offerNodeMicros uint64
	// offerReceivedAt is the local time at which the node's latest message about a free slot arrived.
	offerReceivedAt time.Time
	// offeredTo is the queue entry to which the node last offered a free slot, or at which the poll's list has ended.
	offeredTo protocol.QueueEntry
	// mayHaveUnlistedWriters is true if other Lockers may have writers queued behind offeredTo that OtherEntries
	// lacks. A poll lists only their first writer, and a later message has shown that this writer has left. See also
	// RecordEndOfList.
	mayHaveUnlistedWriters bool
	// slotsOfSkippedWaiters is how many slots are needed by the waiters that offers have removed from OtherEntries.
	slotsOfSkippedWaiters int
}

// RecordEndOfList marks the view of a lock as incomplete if the poll's list has a writer of the Locker itself. A node lists
// only the first writer that the poll did not name, so other Lockers' writers may be queued behind that entry. OtherEntries
// must already be set.
func (v *View) RecordEndOfList(listed []protocol.QueueEntry) {
	for _, entry := range listed {
		if !protocol.IsReader(entry.Value()) && !slices.Contains(v.OtherEntries, entry) {
			v.mayHaveUnlistedWriters = true
			v.offeredTo = entry
		}
	}
}

// RecordRelease records a node's message to a watcher that a slot has come free. Unlike an offer, it does not say
// whose turn it is.
func (v *View) RecordRelease(slot int) {
	if !slices.Contains(v.releasedSlots, slot) {
		v.releasedSlots = append(v.releasedSlots, slot)
	}
}

// MayHaveFreeSlot reports whether a slot is free on the node, or has been released since the poll.
func (v *View) MayHaveFreeSlot() bool { return v.HasFreeSlot() || len(v.releasedSlots) > 0 }

// RecordOffer records a node's message (an offer) that a slot is free for the entry to.
// nodeMicros is the node's time in the message. The first offer after a poll discards the free slots that the poll
// found, because other waiters may have taken those slots since.
func (v *View) RecordOffer(now time.Time, nodeMicros uint64, slot int, to protocol.QueueEntry) {
	if v.offerNodeMicros == 0 {
		v.FreeSlots = nil
	}
	v.offerNodeMicros = nodeMicros
	v.offerReceivedAt = now
	v.markOffered(slot, to)
}

// KeepNewerOffers records the offers of the previous view again, if they are newer than the poll of v. Messages
// arrive on a separate connection, so they can overtake the reply to an earlier poll. The view must not depend on
// which of the two arrived first.
func (v *View) KeepNewerOffers(previous *View) {
	if previous.offerNodeMicros < v.Clock.NodeMicros || previous.offerReceivedAt.Before(v.Clock.PollStart) {
		return
	}
	for _, slot := range previous.FreeSlots {
		v.RecordOffer(previous.offerReceivedAt, previous.offerNodeMicros, slot, previous.offeredTo)
	}
}

// markOffered records that a slot is free, and that the given entry need not leave it to an earlier waiter. Those
// have left the queue, cannot use the slot, or have been offered other slots of the semaphore.
func (v *View) markOffered(slot int, to protocol.QueueEntry) {
	index, listed := slices.BinarySearch(v.FreeSlots, slot)
	if !listed {
		v.FreeSlots = slices.Insert(v.FreeSlots, index, slot)
	}
	v.offeredTo = to
	for len(v.OtherEntries) > 0 && v.OtherEntries[0].Before(to) {
		if !protocol.IsReader(v.OtherEntries[0].Value()) {
			v.mayHaveUnlistedWriters = true
		}
		v.slotsOfSkippedWaiters += slotsNeededBy(v.OtherEntries[0])
		v.OtherEntries = v.OtherEntries[1:]
	}
}

// MarkTaken records that a local call is about to acquire a slot, or AllSlots. If the call is a
// reader, the lock stays open to further readers.
func (v *View) MarkTaken(slot int, byReader bool) {
	v.HeldByReaders = byReader && v.AdmitsReaders()
	v.releasedSlots = nil
	if slot == AllSlots {
		v.FreeSlots = nil
	} else {
		v.FreeSlots = slices.DeleteFunc(v.FreeSlots, func(free int) bool { return free == slot })
	}
}

// HasFreeSlot reports whether the lock, or at least one slot of the semaphore, is free on the node.
func (v *View) HasFreeSlot() bool { return len(v.FreeSlots) > 0 }

// AdmitsReaders reports whether the lock is free or is held only by readers.
func (v *View) AdmitsReaders() bool { return v.HeldByReaders || v.HasFreeSlot() }

// MayHideWriters reports whether other Lockers may have waiting writers that OtherEntries does not list.
func (v *View) MayHideWriters() bool { return v.mayHaveUnlistedWriters }

// MayHideWriterAheadOf reports whether an unlisted writer may come before the entry. None comes before the entry that the
// node has offered the lock to, or at which the poll's list has ended.
func (v *View) MayHideWriterAheadOf(entry protocol.QueueEntry) bool {
	return v.mayHaveUnlistedWriters && v.offeredTo.Before(entry)
}

// SlotsNeededAhead returns how many slots are needed by the waiters in OtherEntries that are ahead of entry. For a
// reader's entry, other readers do not count, because readers share the lock. In a queue that has stalled only sets
// count, because they give way by themselves.
func (v *View) SlotsNeededAhead(entry protocol.QueueEntry, isReader, hasStalled bool) (slots int) {
	if !hasStalled && isReader && v.MayHideWriterAheadOf(entry) {
		return 1
	}
	for _, other := range v.OtherEntries {
		if !other.Before(entry) {
			break
		}
		if hasStalled && protocol.SetSize(other.Value()) == 0 {
			continue
		}
		if !isReader || !protocol.IsReader(other.Value()) {
			slots += slotsNeededBy(other)
		}
	}
	return slots
}

// permitsNeededAhead returns how many free slots of a semaphore the entry must leave to earlier waiters.
//
// An offer lets its entry skip the waiters ahead, but says nothing for the entries behind. Suppose that c, b1 and
// b2 wait for two free slots, and the node offers one to c and one to b1. The views may list both, from a poll or
// from two offers to b1. If b2 skipped c as well, it would take the slot that is due to c.
func (v *View) permitsNeededAhead(entry protocol.QueueEntry, hasStalled bool) int {
	slots := v.SlotsNeededAhead(entry, false, hasStalled)
	if !hasStalled && v.offeredTo.Before(entry) {
		slots += v.slotsOfSkippedWaiters
	}
	return slots
}

// slotsNeededBy returns how many slots the waiter with this entry needs.
func slotsNeededBy(entry protocol.QueueEntry) int { return max(1, protocol.SetSize(entry.Value())) }
