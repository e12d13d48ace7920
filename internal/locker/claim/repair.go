package claim

import (
	"errors"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

var errRepairBlocked = errors.New("cannot restore the lock on this node: the key contains a different value")

// isBlockedRepair reports whether node i would have set the value again, had the key been free.
func (b *Bid) isBlockedRepair(i int, reply *protocol.Reply) bool {
	return b.quorumBid.Repairs(i) && reply.Vote == quorum.Refused && reply.Holder != "" && !protocol.ExtendFoundDataLost(reply)
}

// RepairsAny reports whether the request is to set the value again on any node.
func (b *Bid) RepairsAny() bool {
	for i := range b.Claims[0].registry.group.Size() {
		if b.quorumBid.Repairs(i) {
			return true
		}
	}
	return false
}

// RepairMetNewHolder reports whether a value that has blocked a repair is on a majority. It is then not from a failed
// attempt, and the lock is lost.
func (b *Bid) RepairMetNewHolder() bool {
	if b.OnRepairBlocked == nil {
		return false
	}
	replies := b.Tally().Replies
	for _, blocked := range replies {
		hasSameHolder := func(reply *protocol.Reply) bool { return reply.Holder == blocked.Holder }
		if blocked.Err == errRepairBlocked && broadcast.IsMajority(replies, hasSameHolder) {
			return true
		}
	}
	return false
}
