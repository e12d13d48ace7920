package claim

// This file has the bids that replace a writer's value by a reader's.

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// NewDowngradeLocked prepares the request that replaces this writer's value by a new reader's value. Send it with
// SendDowngrade. The result is nil if the Locker is closed.
func (c *Claim) NewDowngradeLocked(ttl time.Duration, start time.Time) *Bid {
	r := c.registry
	resume := protocol.Resume{
		Key:           c.Key(),
		Value:         DowngradedValue(c.Value()),
		OldValue:      c.Value(),
		TTL:           ttl,
		ProposedToken: r.tokens.Propose(),
	}
	reader := r.New(resume.Request(), c.mu)
	if !r.Track(reader) {
		return nil
	}
	reader.replacedWriterClaim = c
	c.mayBeReplaced = true
	// A ForceUnlock may delete either value, so the nodes' messages about both are collected in one place.
	reader.inbox = c.inbox
	if reader.inbox != nil {
		r.subscriptions.Register(reader.Value(), reader.inbox)
	}
	return reader.newDowngradeBidLocked(reader.firstRequest, start)
}

// NextDowngradeRoundLocked prepares the round that follows this failed one. Send it with SendDowngrade. All rounds count
// as the claim's first bid, so there must be no tokens or repairs, which depend on the order of bids.
func (b *Bid) NextDowngradeRoundLocked(ttl time.Duration, start time.Time) *Bid {
	failed := &b.Request
	resume := protocol.Resume{Key: failed.Key, Value: failed.Value, OldValue: failed.OldValue, TTL: ttl, ProposedToken: failed.Token}
	next := b.Claims[0].newDowngradeBidLocked(resume.Request(), start)
	next.followsFailedRound = true
	return next
}

// newDowngradeBidLocked prepares a request that sets this reader's value.
func (c *Claim) newDowngradeBidLocked(req protocol.Request, start time.Time) *Bid {
	c.replacedWriterClaim.delayReleaseLocked()
	c.delayReleaseLocked()
	return c.registry.NewBid(req, start, []*Claim{c})
}

// SendDowngrade sends the prepared request of a Downgrade. A release of the old or the new value is held back until
// this call, so that it cannot reach a node before the request does.
func (b *Bid) SendDowngrade() {
	reader := b.Claims[0]
	writer := reader.replacedWriterClaim
	b.Send()
	writer.endReleaseDelay()
	reader.endReleaseDelay()
}
