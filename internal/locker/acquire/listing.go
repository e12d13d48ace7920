package acquire

import (
	"slices"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/waiting/slotlist"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// slotListing is the nodes' answer to the question which slots of a semaphore are free. It is used by calls
// that search for a permit themselves instead of waiting in a queue.
type slotListing struct {
	tally broadcast.Tally

	// freeSlots lists the slots that are free on a majority of the nodes.
	freeSlots []int

	// freeSlotsByNode has the slots that each node has listed as free.
	freeSlotsByNode [][]int

	// waitersNeedAllFreeSlots is true if the waiters in the queues need all free slots.
	waitersNeedAllFreeSlots bool

	// nextPageFirstSlot is the slot at which the next page of the listing begins, or 0 if this page is the last.
	nextPageFirstSlot int
}

// isSplit reports whether the listing has too few free slots only because the nodes disagree about them.
func (l slotListing) isSplit(wanted int) bool {
	if len(l.freeSlots) >= wanted || l.tally.TooFewVoted() {
		return false
	}
	freeOnAnyNode := slotlist.Free(l.freeSlotsByNode, 1)
	return len(freeOnAnyNode) >= wanted
}

// listFreeSlots asks the nodes for the wanted number of free semaphore slots.
//
// Just after a lost round, some nodes may still have keys that this call or a competing call is rolling back. A
// non-blocking call would then report a full semaphore, so it repeats a split listing once.
func (c *call) listFreeSlots(wanted int) (slotListing, error) {
	listing, err := c.listPages(wanted)
	if err != nil {
		return slotListing{}, err
	}
	followsLostRound := c.targets[0].roundCount > 1 // The first round is the guess, whose loss is no sign of a competitor.
	if c.options.IsTry() && followsLostRound && listing.isSplit(wanted) && c.hasTimeForRound() {
		return c.listPages(wanted)
	}
	return listing, nil
}

// listPages asks the nodes for free semaphore slots, page by page. It stops when it has found the wanted
// number, or after the last page.
func (c *call) listPages(wanted int) (slotListing, error) {
	listing, err := c.listPage(0, wanted)
	if err != nil {
		return slotListing{}, err
	}
	// The first page may skip free slots, so further pages start over at slot 1. Slot 0 would request the first page again.
	listing.nextPageFirstSlot = min(listing.nextPageFirstSlot, 1)
	for len(listing.freeSlots) < wanted && listing.nextPageFirstSlot > 0 {
		if c.attemptIsOverdue() {
			return slotListing{}, errs.ErrWaitOver
		}
		firstSlot := listing.nextPageFirstSlot
		// Slots from firstSlot on are dropped here, because the next page lists them again.
		earlierPages := slices.DeleteFunc(listing.freeSlots, func(slot int) bool { return slot >= firstSlot })
		earlierPagesByNode := listing.freeSlotsByNode
		listing, err = c.listPage(firstSlot, wanted-len(earlierPages))
		if err != nil {
			return slotListing{}, err
		}
		listing.freeSlots = append(earlierPages, listing.freeSlots...)
		for i, earlier := range earlierPagesByNode {
			listing.freeSlotsByNode[i] = slices.Concat(earlier, listing.freeSlotsByNode[i])
		}
	}
	c.lastListing = &listing
	return listing, nil
}

// listPage asks the nodes for one page of free slots, starting at firstSlot. It returns as soon as the replies
// show whether the page has the wanted number of free slots.
func (c *call) listPage(firstSlot, wanted int) (slotListing, error) {
	if listing, certain := c.takeListingOfGuess(wanted); certain {
		return listing, nil
	}
	if err := c.awaitAdmission(admission.OrdinaryCost); err != nil {
		return slotListing{}, err
	}
	slots := c.semaphore.slots
	b := c.Group.NewGather(protocol.Slots{Family: slots.Family, SlotCount: slots.Permits, FirstSlot: firstSlot}.Request())
	b.HoldAdmission()
	b.LimitStallTimeout(c.stallTimeoutLeft())
	// A node without free slots refuses, so the round can be lost while the listing still needs replies. The requests
	// must neither time out early nor be withdrawn then, or a full semaphore would be reported as a missing quorum.
	b.WaitForMajority()
	finished := make(chan struct{})
	defer close(finished)
	b.Request.Decided = finished
	replied := make(chan struct{}, c.Group.Size())
	handleReply := func(i int, reply protocol.Reply) {
		b.Record(i, reply)
		replied <- struct{}{}
	}
	b.SendWith(broadcast.Delivery{Handler: broadcast.ReplyHandlerFunc(handleReply)})

	timeout := c.attemptTimeout()
	for {
		if err := c.Group.AwaitUntil(c.ctx, replied, timeout); err != nil {
			return slotListing{}, err
		}
		if listing, certain := readListing(b.Tally(), wanted); certain {
			return listing, nil
		}
	}
}

// readListing makes a listing from the replies so far. certain is false if the pending replies could still
// decide whether the wanted number of slots is free.
func readListing(t broadcast.Tally, wanted int) (listing slotListing, certain bool) {
	majority := quorum.Majority(len(t.Replies))
	freeByNode := make([][]int, len(t.Replies))
	for i := range t.Replies {
		freeByNode[i] = t.Replies[i].Free
	}
	listing = slotListing{
		tally:                   t,
		freeSlots:               slotlist.Free(freeByNode, majority),
		freeSlotsByNode:         freeByNode,
		nextPageFirstSlot:       slotlist.NextPage(freeByNode, majority),
		waitersNeedAllFreeSlots: !broadcast.IsMajority(t.Replies, func(r *protocol.Reply) bool { return r.HasSpareSlots }),
	}
	pending := t.Count(quorum.Pending)
	majorityVoted := t.Count(quorum.Granted)+t.Count(quorum.Refused) >= majority
	tooFewAtBest := majorityVoted && len(slotlist.Free(freeByNode, majority-pending)) < wanted
	return listing, pending == 0 || len(listing.freeSlots) >= wanted || tooFewAtBest
}
