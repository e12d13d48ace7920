package claim

// This file sends the extensions of a bundle as one request, and gives each its part of the reply.

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
)

// combinedExtension is one request that stands for several bids, which are in the order of its entries.
type combinedExtension struct {
	group   *broadcast.Group
	bids    []*Bid
	request protocol.Request
}

func newCombinedExtension(group *broadcast.Group, bids []*Bid, repair bool) *combinedExtension {
	extends := make([]*protocol.Request, len(bids))
	for i, b := range bids {
		extends[i] = &b.Request
	}
	request := protocol.ExtendMany{Extends: extends, Repair: repair}.Request()
	request.Decided = bids[0].bundle.decided
	// A node answers the bids together, so they lack votes for the same time. The lock with the shortest TTL must learn
	// of a failure in time to try again.
	request.StallTimeout = slices.MinFunc(bids, compareTTLs).StallTimeout()
	return &combinedExtension{group: group, bids: bids, request: request}
}

// splitAndSendTo sends the bids to node i. Usually that is this one request. The bids that repair the node get a
// second one, and those that it has rejected in a combined request go alone.
func (e *combinedExtension) splitAndSendTo(i int) {
	isSpecial := func(b *Bid) bool { return b.quorumBid.Repairs(i) || b.Claims[0].extendsAloneOn.has(i) }
	if !slices.ContainsFunc(e.bids, isSpecial) {
		e.sendTo(i)
		return
	}
	var plain, repairing []*Bid
	for _, b := range e.bids {
		switch {
		case b.Claims[0].extendsAloneOn.has(i):
			b.sendExtensionTo(i)
		case b.quorumBid.Repairs(i):
			repairing = append(repairing, b)
		default:
			plain = append(plain, b)
		}
	}
	if len(plain) > 0 {
		newCombinedExtension(e.group, plain, false).sendTo(i)
	}
	if len(repairing) > 0 {
		newCombinedExtension(e.group, repairing, true).sendTo(i)
	}
	for _, b := range repairing {
		b.Claims[0].repeatRelease(i) // The reason is the same as in sendExtensionTo.
	}
}

func (e *combinedExtension) sendTo(i int) {
	e.group.Nodes[i].SendShared(&e.request, time.Now(), e, i)
}

// HandleReply gives each bid its part of the reply of node i.
//
// One key can fail the whole request, for example after a change of the ACL. Each lock of the request is then
// extended alone on this node, until the node grants that. Asking again within this round could let a server vote
// twice, under two addresses (R8).
func (e *combinedExtension) HandleReply(i int, reply protocol.Reply) {
	arrivedBy := e.group.Clock.Now()
	now := func() time.Time { return arrivedBy }
	for index, b := range e.bids {
		if reply.Permanent && reply.Sent {
			b.Claims[0].extendsAloneOn.add(i)
		}
		b.recordReply(i, protocol.ReplyForEntry(&reply, index), now)
	}
}
