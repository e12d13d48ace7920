package acquire

import "github.com/quorumlock/redlock/internal/protocol"

// guessSlots asks for a guessed slot for each target, so that a free permit takes one round trip (R15). done is
// false if the call must list the free slots, because the guess was wrong or other calls are requesting all slots.
func (c *call) guessSlots() (done bool, err error) {
	c.lostSlotRound = nil
	slots := c.FreeSlots.Guess(c.semaphore.slots, len(c.targets))
	if slots == nil {
		return false, nil
	}
	c.isGuessing = true
	err = c.roundForSlots(0, slots...)
	c.isGuessing = false
	c.FreeSlots.EndRequest(c.semaphore.slots, slots...)
	return !lostToAnotherClient(err), err
}

// takeListingOfGuess returns the first page of a listing, as the nodes have sent it with their refusal of a guess. certain
// is false if that page has been used, or if the nodes without a listing could change whether enough slots are free.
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
