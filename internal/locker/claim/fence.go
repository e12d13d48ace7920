package claim

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// agreeOnToken makes the largest token that any node has granted the fencing token of the new locks. It returns
// nil once a majority has that token. If the nodes have granted different tokens, it first writes the largest back
// to them (R10).
func (b *Bid) agreeOnToken(await func(decided <-chan struct{}) error) error {
	// All locks of one request have received the same replies, so it is enough to look at the first.
	first := b.Claims[0]
	first.mu.Lock()
	token, majorityAgrees := first.presence.Token()
	for _, c := range b.Claims {
		c.token = token
	}
	first.mu.Unlock()
	first.registry.tokens.Observe(token)
	if majorityAgrees {
		return nil
	}

	b.WroteTokenBack = true
	var writeBacks []*broadcast.Broadcast
	for _, c := range b.Claims {
		writeBacks = append(writeBacks, c.writeBackToken(b.Start, b.StallTimeout().Limit))
	}
	for _, writeBack := range writeBacks {
		if err := await(writeBack.Decided()); err != nil {
			return err
		}
		if written := writeBack.Tally(); written.Outcome != quorum.Won {
			return b.refusalForFailedWriteBack(written)
		}
	}
	return nil
}

// refusalForFailedWriteBack returns the error for an acquisition whose token could not be written to a majority. It
// includes the node errors of both the acquire and that write.
func (b *Bid) refusalForFailedWriteBack(written broadcast.Tally) *Refusal {
	t := b.Tally()
	for i, reply := range written.Replies {
		if reply.Err != nil {
			t.Replies[i] = reply
		}
	}
	return Refuse(t, t.Explain(errs.ErrNoQuorum, "the nodes returned different fencing tokens, "+
		"and the highest token could not be written to a quorum in time"))
}

// writeBackToken raises the token counter to the lock's token on the nodes that have granted a smaller one. The
// request also goes to nodes that have not answered yet, where it arrives after the acquire. Validity still counts
// from acquireStart. stallTimeout is how long after acquireStart the round may still wait for silent nodes.
func (c *Claim) writeBackToken(acquireStart time.Time, stallTimeout time.Duration) *broadcast.Broadcast {
	group := c.registry.group
	known := make([]quorum.Vote, group.Size())
	elapsed := group.Clock.Now().Sub(acquireStart)
	// A node that has already granted this token need not be asked again, but only within one node timeout. Later,
	// the same server may answer at another node's address, and would be counted twice (R8).
	grantsAreRecent := elapsed <= group.Settings.NodeTimeout
	c.mu.Lock()
	for i := range known {
		if grantsAreRecent && c.presence.TokenOf(i) == c.token {
			known[i] = quorum.Granted
		} else if !c.presence.May(i) {
			known[i] = quorum.Refused
		}
	}
	req := protocol.Fence{Key: c.Key(), Value: c.Value(), Token: c.token}.Request()
	// The nodes ignore this TTL. It gives the write-back the same validity as the acquire.
	req.TTL = c.ttl()
	writeBack := group.New(c.withPreparedArguments(req), acquireStart, c.mu)
	c.mu.Unlock()
	writeBack.LimitStallTimeout(stallTimeout - elapsed)
	writeBack.SendWith(broadcast.Delivery{KnownVotes: known})
	return writeBack
}
