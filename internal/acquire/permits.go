package acquire

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/settings"
	"github.com/quorumlock/redlock/node"
)

// baseSearchTries is how many apparently free slots one search tries to take. A search that may overtake
// waiters gets more tries in a large semaphore.
const baseSearchTries = 4

// attemptPermit is the attempt of a call for one permit.
func (c *call) attemptPermit() error {
	if !c.inTurn {
		// A call that retries outside the queues never gets a turn, so it may overtake waiters, like TryAcquire.
		isRetry := c.attempted
		return c.searchPermit(c.options.IsTry() || isRetry)
	}
	err := c.roundForSlot(0, c.turnSlot)
	if lostToAnotherClient(err) && !c.attempted && c.waitIsOver() {
		// There is no time for another turn, and one lost slot does not show that none is free.
		c.inTurn = false
		return c.searchPermit(false)
	}
	return err
}

// roundForSlot asks for one slot, as the lock of the target with the given index.
func (c *call) roundForSlot(targetIndex, slot int) error {
	c.targets[targetIndex].key = c.semaphore.slotKey(slot)
	err := c.roundWithCatchUp(c.targets[targetIndex : targetIndex+1])
	if refusal := claim.AsRefusal(err); refusal != nil {
		// The next attempt may take another slot, so it need not wait for this one to expire or be rolled back.
		refusal.FreeIn = settings.Forever
		refusal.RolledBack = nil
	}
	return err
}

// searchPermit finds a free slot and takes it. Unless mayOvertake is set, it leaves free slots to the waiters
// that need them.
func (c *call) searchPermit(mayOvertake bool) error {
	slots := c.semaphore.slots
	endSearch := c.FreeSlots.BeginSearch(slots)
	defer endSearch()

	tries := baseSearchTries
	if mayOvertake {
		// Many calls may compete for the few slots that a node lists at once, and this call has no queue to join.
		tries += slots.Permits / protocol.MaxFreeSlotsListed
	}
	var lastRefusal error
	if slot, ok := c.FreeSlots.Guess(slots, mayOvertake); ok {
		err := c.roundForFreeSlot(slot, false)
		if !lostToAnotherClient(err) {
			return err
		}
		c.FreeSlots.SetContended(slots, true)
		lastRefusal = err
		tries--
	}
	for try := range tries {
		if lastRefusal != nil && c.attemptIsOverdue() {
			break
		}
		// Overtaking more often would be in vain, because the nodes keep slots for a waiter that is overdue.
		overtakes := mayOvertake && try < baseSearchTries
		tryAnother, err := c.listAndTakeSlot(overtakes)
		if !tryAnother {
			return err
		}
		lastRefusal = err
	}
	return lastRefusal
}

// listAndTakeSlot asks the nodes which slots are free, and makes a round for one of them. tryAnother is true
// if it has failed only because another call was quicker.
func (c *call) listAndTakeSlot(overtakes bool) (tryAnother bool, err error) {
	listing, err := c.listFreeSlots(1)
	switch {
	case err != nil:
		return false, err
	case len(listing.free) == 0:
		return false, claim.Refuse(listing.tally, c.semaphore.exhaustedError(listing.tally))
	case listing.neededByWaiters && !overtakes:
		return false, claim.Refuse(listing.tally, othersWaitError(listing.tally))
	case c.attemptIsOverdue():
		return false, errs.ErrWaitOver
	}
	slot, ok := c.FreeSlots.Pick(c.semaphore.slots, listing.free)
	if !ok {
		return true, claim.Refuse(listing.tally, errs.Because(errs.ErrHeld, "other calls are taking the free permits"))
	}
	err = c.roundForFreeSlot(slot, !listing.neededByWaiters)
	return lostToAnotherClient(err), err
}

// roundForFreeSlot asks for a slot from the cache of free slots. spare says that no waiter needs the slot.
func (c *call) roundForFreeSlot(slot int, spare bool) error {
	c.inTurn = spare
	err := c.roundForSlot(0, slot)
	c.inTurn = false
	c.FreeSlots.EndRequest(c.semaphore.slots, slot)
	return err
}

// lostToAnotherClient reports whether a round has failed only because another client has its key.
func lostToAnotherClient(err error) bool {
	refusal := claim.AsRefusal(err)
	return refusal != nil && !refusal.Permanent && refusal.HeldByAnother()
}

// attemptPermitSet is the attempt of a call for several permits. It takes their slots as it would take
// several names: all or none.
func (c *call) attemptPermitSet() error {
	wanted := len(c.targets)
	listing, err := c.listFreeSlots(wanted)
	switch {
	case err != nil:
		return err
	case listing.tally.TooFewVoted():
		return claim.Refuse(listing.tally, listing.tally.NoQuorumError())
	case len(listing.free) < wanted:
		tooFew := fmt.Errorf("%d of %d permits are free", len(listing.free), c.semaphore.slots.Permits)
		return claim.Refuse(listing.tally, errs.Detail(errs.ErrHeld, tooFew))
	case c.attemptIsOverdue():
		return errs.ErrWaitOver
	}
	free := listing.free
	// In its turn a set takes the lowest slots, because the waiters behind it ask for the next higher ones.
	if !c.inTurn {
		rand.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	}
	slots := free[:wanted]
	hasAllSlotsFree := func(r *node.Reply) bool {
		return !slices.ContainsFunc(slots, func(slot int) bool { return !slices.Contains(r.Free, slot) })
	}
	if !broadcast.IsMajority(listing.tally.Replies, hasAllSlotsFree) {
		return c.takeSlotsOneByOne(slots)
	}
	for i, slot := range slots {
		c.targets[i].key = c.semaphore.slotKey(slot)
	}
	return c.attemptSet()
}

// takeSlotsOneByOne takes slots that are each free on a majority, but not all on the same majority. One
// request for all of them would fail, because a node grants all slots of a request or none.
func (c *call) takeSlotsOneByOne(slots []int) error {
	for i, slot := range slots {
		err := errs.ErrWaitOver
		if !c.attemptIsOverdue() {
			err = c.roundForSlot(i, slot)
		}
		if err != nil {
			return c.abandon(c.handles()[:i], err)
		}
	}
	return c.confirmAllHeld(c.handles())
}
