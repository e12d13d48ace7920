package acquire

import (
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

// A call for permits begins with a round for slots that it has guessed, so that a free permit takes one round trip. A node
// that refuses the guess lists the free slots in its reply, so a wrong guess takes no longer than a listing would (R15).

// guessSlots asks for a guessed slot for each target, by calling round. If done is true, err is the result of the attempt.
// Otherwise the call must list the free slots, and err is the refusal of the guess, or nil if no guess was possible.
func (c *call) guessSlots(round func(slots []int) error) (done bool, err error) {
	c.refusedGuess = nil
	slots := c.FreeSlots.Guess(c.semaphore.slots, len(c.targets))
	if slots == nil {
		return false, nil
	}
	c.isGuessing = true
	err = round(slots)
	c.isGuessing = false
	c.FreeSlots.EndRequest(c.semaphore.slots, slots...)
	if !lostToAnotherClient(err) {
		return true, err
	}
	c.refusedGuess = claim.AsRefusal(err).Tally.Replies
	return false, err
}

// takeListingOfGuess returns the listing that the nodes have sent with their refusal of a guess. certain is false if there
// is none, or if the nodes without a listing could change whether the wanted number of slots is free.
func (c *call) takeListingOfGuess(wanted int) (listing slotListing, certain bool) {
	if c.refusedGuess == nil {
		return slotListing{}, false
	}
	listings := make([]protocol.Reply, len(c.refusedGuess))
	for i, reply := range c.refusedGuess {
		if reply.Listing != nil {
			listings[i] = *reply.Listing
		}
	}
	c.refusedGuess = nil
	return readListing(c.Group.TallyOf(listings), wanted)
}
