package claim

// This file puts placeholders that outlast a quarantine on the nodes' lists of placeholders, so that a restarted node gets
// a copy (R11). The release itself must not list them. Unless a majority has a placeholder, another client can acquire
// the lock, and copies of the placeholder could then prevent that client from renewing on restarted nodes.

import (
	"errors"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

var errListingUnconfirmed = errors.New("the lock was released and its MinHold was applied, " +
	"but node restarts may end the MinHold early because too few nodes confirmed its registration for copying")

// listLongPlaceholders asks the nodes to list each long placeholder, and returns the requests that it has sent.
func (m *MinHold) listLongPlaceholders() []*broadcast.Broadcast {
	registry := m.newestClaim().registry
	group := registry.group
	if m.outcome != quorum.Won || m.placed < group.Majority() {
		return nil
	}
	var listings []*broadcast.Broadcast
	for _, c := range m.claims {
		remaining := m.placeholderTTL - group.Clock.Now().Sub(c.releaseBroadcast.Start)
		if !registry.mayBeLong(remaining) {
			continue
		}
		extend := protocol.Extend{Key: c.Key(), Value: PlaceholderValue(c.Value()), TTL: remaining, Placeholder: true}
		listing := group.NewGather(extend.Request())
		listing.StallTimeout().Context = m.stallCtx
		listing.Send()
		listings = append(listings, listing)
	}
	return listings
}

// awaitListings waits until the listings are decided. It returns an error unless they have reached a majority that has
// the placeholder, because the restart of a minority could otherwise erase all its entries.
func (m *MinHold) awaitListings(listings []*broadcast.Broadcast) error {
	group := m.newestClaim().registry.group
	for _, listing := range listings {
		<-listing.Decided()
		tally := listing.Tally()
		// A single node gets no copies, so its hold does not depend on the list.
		if tally.Outcome == quorum.Won || group.Size() == 1 {
			continue
		}
		reached := 0
		for i, reply := range tally.Replies {
			if m.hasPlaceholder(i) && !missedListing(reply) {
				reached++
			}
		}
		if reached < group.Majority() {
			return errListingUnconfirmed
		}
	}
	return nil
}

// missedListing reports whether a listing has failed on a node for a reason that Unlock must report. It ignores a
// quarantine, because the node gets a copy of the other nodes' lists. It also ignores a missing permission, because
// MinHold works without the list.
func missedListing(reply protocol.Reply) bool {
	if reply.Err == nil || reply.Permanent || reply.Behind {
		return false
	}
	return !errors.Is(reply.Err, nodeerror.ErrQuarantine) && !errors.Is(reply.Err, nodeerror.ErrWithdrawn)
}
