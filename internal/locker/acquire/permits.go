package acquire

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// baseTriesPerPermitSearch is how many seemingly free slots a call tries to lock in one search for a permit. In
// a large semaphore, a call that may overtake queued waiters gets extra tries.
const baseTriesPerPermitSearch = 4

// maxConcurrentPermitSearches limits how many calls of one Locker search for a permit at the same time although they could
// queue. After a wrong guess, further calls join the queue, where one periodic request serves them all.
const maxConcurrentPermitSearches = 8

// attemptPermit makes one attempt to take one permit of a semaphore.
func (c *call) attemptPermit() error {
	if c.options.IsTry() && c.firstAttemptDone {
		// After its first search, a non-blocking call asks for one slot at a time. A whole search would repeat lost
		// rounds without the pause that breaks ties.
		_, err := c.listAndTakeSlot(true)
		return err
	}
	if !c.hasTurnInQueue {
		// A call that is retrying is in no queue, so its turn would never come. Like TryAcquire, it may
		// therefore overtake the queued waiters.
		return c.searchPermit(c.options.IsTry() || c.firstAttemptDone)
	}
	err := c.roundForSlots(0, c.slotAssignedByQueue)
	if lostToAnotherClient(err) && !c.firstAttemptDone && c.waitIsOver() {
		// Another client took the slot, and there is no time left to queue again. Other slots may be free, so search.
		c.hasTurnInQueue = false
		return c.searchPermit(false)
	}
	return err
}

// roundForSlots asks the nodes to lock all the slots or none. The locks are stored in c.targets, from firstTarget on.
func (c *call) roundForSlots(firstTarget int, slots ...int) error {
	targets := c.targets[firstTarget : firstTarget+len(slots)]
	for i, slot := range slots {
		targets[i].key = c.semaphore.slotKey(slot)
	}
	err := c.roundWithCatchUp(targets)
	refusal := claim.AsRefusal(err)
	c.lostSlotRound = cmp.Or(refusal, c.lostSlotRound)
	if refusal != nil && !c.options.IsTry() {
		// The next attempt may pick another slot. So it need not wait until this slot expires or is released.
		refusal.FreeIn = settings.Forever
		refusal.RolledBack = nil
	}
	return err
}

// searchPermit finds a free semaphore slot and locks it. Unless mayOvertake is set, it does not take a slot
// that a queued waiter needs.
func (c *call) searchPermit(mayOvertake bool) error {
	done, lastRefusal := c.guessSlots()
	if done {
		return lastRefusal
	}
	slots := c.semaphore.slots
	mayQueue := !mayOvertake && !c.retainsSubscriptions && c.hasTimeToQueue()
	if mayQueue && c.FreeSlots.BeginSearch(slots, maxConcurrentPermitSearches) {
		defer c.FreeSlots.EndSearch(slots)
	} else if mayQueue {
		c.lostSlotRound = nil // Its listing will be out of date.
		if done, err := c.waitInQueues(c.attemptPermit); done {
			return err
		}
	}

	tries := baseTriesPerPermitSearch
	switch {
	case c.isFairAndAboutToQueue():
		tries = 1 // Until a Fair call is in the queue, later calls may overtake it.
	case mayOvertake:
		// This call gets extra tries because it cannot fall back on a queue. A node lists only a few free slots
		// at a time, and many calls may compete for them.
		tries += slots.Permits / protocol.MaxFreeSlotsListed
	}
	for try := range tries {
		if lastRefusal != nil && c.attemptIsOverdue() {
			break
		}
		// Only the first tries overtake waiters. More would fail, since nodes keep slots for a long-waiting call.
		overtakes := mayOvertake && try < baseTriesPerPermitSearch
		tryAnother, err := c.listAndTakeSlot(overtakes)
		if !tryAnother {
			return err
		}
		lastRefusal = err
	}
	return lastRefusal
}

// listAndTakeSlot asks the nodes which slots are free, and tries to lock one of them. tryAnother is true if
// that failed only because another call was quicker.
func (c *call) listAndTakeSlot(overtakes bool) (tryAnother bool, err error) {
	listing, err := c.listFreeSlots(1)
	switch {
	case err != nil:
		return false, err
	case len(listing.freeSlots) == 0:
		return false, claim.Refuse(listing.tally, c.semaphore.exhaustedError(listing.tally))
	case listing.waitersNeedAllFreeSlots && !overtakes:
		return false, claim.Refuse(listing.tally, othersWaitError(listing.tally))
	case c.attemptIsOverdue():
		return false, errs.ErrWaitOver
	}
	slot, ok := c.FreeSlots.Pick(c.semaphore.slots, listing.freeSlots)
	if !ok {
		return true, claim.Refuse(listing.tally, errs.Because(errs.ErrHeld, "other calls are acquiring the available permits"))
	}
	err = c.roundForFreeSlot(slot, !listing.waitersNeedAllFreeSlots)
	return lostToAnotherClient(err), err
}

// roundForFreeSlot tries to lock a slot that c.FreeSlots has suggested. spare is true if no waiter needs the slot.
func (c *call) roundForFreeSlot(slot int, spare bool) error {
	c.hasTurnInQueue = spare && !c.isFairAndAboutToQueue()
	err := c.roundForSlots(0, slot)
	c.hasTurnInQueue = false
	c.FreeSlots.EndRequest(c.semaphore.slots, slot)
	return err
}

// lostToAnotherClient reports whether err means that an attempt failed only because another client has the key.
func lostToAnotherClient(err error) bool {
	refusal := claim.AsRefusal(err)
	return refusal != nil && !refusal.Permanent && refusal.HeldByAnother()
}

// lostSpareSlotsToRival reports whether err is the loss of a round for slots that no waiter needs, and that the call
// would have won if no competing call had taken one of them since the last listing.
//
// It returns false if the loss has a lasting cause, which another listing would not show either. The slot may be
// reserved for a waiter, or a node that has listed it may be in quarantine.
func (c *call) lostSpareSlotsToRival(err error) bool {
	refusal := claim.AsRefusal(err)
	if !lostToAnotherClient(err) || refusal.Bid == nil {
		return false
	}
	if c.lastListing == nil || c.lastListing.waitersNeedAllFreeSlots {
		return false
	}
	nodesLostToRivals := 0
	for i, listed := range c.lastListing.freeSlotsByNode {
		reply := &refusal.Tally.Replies[i]
		if reply.Vote != quorum.Refused || reply.Holder == "" {
			continue
		}
		takenKey := cmp.Or(reply.Key, refusal.Bid.Request.Key)
		if _, slot, _ := keyspace.ParseSlot(takenKey); slices.Contains(listed, slot) {
			nodesLostToRivals++
		}
	}
	nodesNotLost := refusal.Tally.Count(quorum.Granted) + refusal.Tally.Count(quorum.Pending)
	return nodesLostToRivals > 0 && nodesLostToRivals+nodesNotLost >= c.Group.Majority()
}

// attemptPermitSet makes one attempt to take several permits of a semaphore. It takes all of them or none.
func (c *call) attemptPermitSet() error {
	if !c.firstAttemptDone && !c.hasTurnInQueue {
		if done, err := c.guessSlots(); done {
			return err
		}
	}
	wanted := len(c.targets)
	listing, err := c.listFreeSlots(wanted)
	switch {
	case err != nil:
		return err
	case listing.tally.TooFewVoted():
		return claim.Refuse(listing.tally, listing.tally.NoQuorumError())
	case len(listing.freeSlots) < wanted:
		tooFew := fmt.Errorf("%d of %d permits are available", len(listing.freeSlots), c.semaphore.slots.Permits)
		return claim.Refuse(listing.tally, errs.Detail(errs.ErrHeld, tooFew))
	case c.attemptIsOverdue():
		return errs.ErrWaitOver
	}
	free := listing.freeSlots
	// A call whose turn in the queue has come takes the lowest slots, because the waiters behind it ask for the
	// next higher ones. Any other call picks at random.
	if !c.hasTurnInQueue {
		rand.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	}
	slots := free[:wanted]
	hasAllSlotsFree := func(r *protocol.Reply) bool {
		return !slices.ContainsFunc(slots, func(slot int) bool { return !slices.Contains(r.Free, slot) })
	}
	if !broadcast.IsMajority(listing.tally.Replies, hasAllSlotsFree) {
		return c.takeSlotsOneByOne(slots)
	}
	return c.roundForSlots(0, slots...)
}

// takeSlotsOneByOne locks each slot with a request of its own. It is needed if every slot is free on a majority
// of the nodes, but no majority has all of them free. A single request would then fail, because a node grants
// all slots of a request or none.
func (c *call) takeSlotsOneByOne(slots []int) error {
	// In different orders, two calls could each win a slot that the other needs, and both fail.
	slices.Sort(slots)
	for i, slot := range slots {
		err := errs.ErrWaitOver
		if !c.attemptIsOverdue() {
			err = c.roundForSlots(i, slot)
		}
		if err != nil {
			return c.releaseAfterFailure(c.handles()[:i], err)
		}
	}
	return c.confirmAllHeldOrRelease(c.handles())
}
