package claim

import (
	"slices"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// SendBundle sends extensions that NewExtensionLocked or NewCheckLocked have just prepared, at least one. It calls
// onDecided when all of them are decided, and returns their protocol.Cost on a node that needs no repair.
//
// Each node gets as many of them as possible in one request, which is several times cheaper than one for each. Only
// the delivery is shared: each bid gets its own reply from each node, and is a round by itself (R12).
func SendBundle(bids []*Bid, onDecided func()) (cost int) {
	group := bids[0].Claims[0].registry.group
	progress := &bundleProgress{decided: make(chan struct{}), onDecided: onDecided}
	progress.undecided.Store(int64(len(bids)))
	for _, b := range bids {
		b.bundle = progress
	}

	sharing, single := splitBySharing(group, bids)
	for _, b := range single {
		b.SendExtension()
	}
	if len(sharing) == 0 {
		return len(single)
	}
	shared := newSharedExtension(group, sharing)
	for i := range group.Size() {
		shared.sendTo(i)
	}
	return len(single) + protocol.Cost(&shared.request)
}

// bundleProgress finds out when all extensions of one call of SendBundle are decided.
type bundleProgress struct {
	undecided atomic.Int64
	decided   chan struct{}
	onDecided func()
}

func (p *bundleProgress) countDecision() {
	if p.undecided.Add(-1) == 0 {
		close(p.decided)
		p.onDecided()
	}
}

// splitBySharing separates the extensions that can share one request from those that need their own.
func splitBySharing(group *broadcast.Group, bids []*Bid) (sharing, single []*Bid) {
	// A user's nodes do not know the request, and a ClusterClient has its keys on several servers.
	hasManyServers := func(n *node.Redis) bool { return n.Target().Cluster }
	if len(group.OwnedNodes) == 0 || slices.ContainsFunc(group.OwnedNodes, hasManyServers) {
		return nil, bids
	}
	sharing = make([]*Bid, 0, len(bids))
	for _, b := range bids {
		hasSameTTL := len(sharing) == 0 || b.Request.TTL == sharing[0].Request.TTL
		if hasSameTTL && !protocol.ExtendOf(&b.Request).Check {
			sharing = append(sharing, b)
		} else {
			single = append(single, b)
		}
	}
	if len(sharing) == 1 {
		return nil, bids
	}
	return sharing, single
}

// sharedExtension is one request that stands for several bids, which are in the order of its entries.
type sharedExtension struct {
	group   *broadcast.Group
	bids    []*Bid
	request node.Request
}

func newSharedExtension(group *broadcast.Group, bids []*Bid) *sharedExtension {
	extends := make([]*node.Request, len(bids))
	for i, b := range bids {
		extends[i] = &b.Request
	}
	request := protocol.ExtendManyFor(extends)
	request.Decided = bids[0].bundle.decided
	return &sharedExtension{group: group, bids: bids, request: request}
}

// sendTo sends the bids to node i. Each one that repairs that node goes alone, because a repair needs the lock's token
// and must keep its order with the lock's release.
func (s *sharedExtension) sendTo(i int) {
	goesAlone := func(b *Bid) bool {
		return b.quorumBid.Repairs(i) || b.Claims[0].nodesThatRejectedSharing.Load()&nodeBit(i) != 0
	}
	if !slices.ContainsFunc(s.bids, goesAlone) {
		s.group.Nodes[i].Send(s.request, func(reply node.Reply) { s.handleReply(i, &reply) })
		return
	}
	var others []*Bid
	for _, b := range s.bids {
		if goesAlone(b) {
			b.sendExtensionTo(i)
		} else {
			others = append(others, b)
		}
	}
	if len(others) > 0 {
		newSharedExtension(s.group, others).sendTo(i)
	}
}

// nodeBit returns the bit for node i in a set of nodes. In a huge fleet nodes share bits, which costs only speed.
func nodeBit(i int) uint64 { return 1 << (i % 64) }

// handleReply gives each bid its part of the reply of node i.
//
// One key can fail the whole request, as a name does that the ACL has come to forbid. These locks are then
// extended alone on this node from now on. Asking again within this round could let a server vote twice, under two addresses (R8).
func (s *sharedExtension) handleReply(i int, reply *node.Reply) {
	now := s.group.Clock.Now()
	for index, b := range s.bids {
		if reply.Permanent && reply.Sent {
			b.Claims[0].nodesThatRejectedSharing.Or(nodeBit(i))
		}
		b.recordReply(i, protocol.ReplyForEntry(reply, index), now)
	}
}
