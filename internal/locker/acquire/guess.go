package acquire

import (
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

// A call for permits begins with a round for slots that it has guessed, so that a free permit takes one round trip. A node
// that refuses the guess lists the free slots in its reply, so a wrong guess takes no longer than a listing would (R15).

// guessSlots calls round with a guessed slot for each target, and returns its error. done is false if the call must list
// the free slots, because the guess was wrong or other calls are requesting all slots.
func (c *call) guessSlots(round func(slots []int) error) (done bool, err error) {
	c.lostSlotRound = nil
	slots := c.FreeSlots.Guess(c.semaphore.slots, len(c.targets))
	if slots == nil {
		return false, nil
	}
	c.isGuessing = true
	err = round(slots)
	c.isGuessing = false
	c.FreeSlots.EndRequest(c.semaphore.slots, slots...)
	c.lostSlotRound = claim.AsRefusal(err)
	return !lostToAnotherClient(err), err
}

// takeListingOfGuess returns the first page of a listing, as the nodes have sent it with their refusal of a guess. certain
// is false if it was taken before, or if the nodes without a listing could change whether enough slots are free.
func (c *call) takeListingOfGuess(wanted int) (listing slotListing, certain bool) {
	listings := make([]protocol.Reply, c.Group.Size()) // The vote of a zero reply is pending.
	if c.lostSlotRound != nil {
		for i := range c.lostSlotRound.Tally.Replies {
			if reply := &c.lostSlotRound.Tally.Replies[i]; reply.Listing != nil {
				listings[i] = *reply.Listing
				reply.Listing = nil
			}
		}
	}
	return readListing(c.Group.TallyOf(listings), wanted)
}
