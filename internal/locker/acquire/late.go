package acquire

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/quorum"
)

// lateRounds counts the rounds of one call that a majority has granted, but after their validity.
//
// A brief lock has a validity of at most two node timeouts. Nodes that are too slow for such a lock still answer within
// the node timeout. So no event reports them, and a call that waits would block the name with one useless round after
// another (R4).
type lateRounds struct {
	count int

	// latest is the last round that has outlasted its validity. It is counted only when the next one does, because
	// until then its votes may be on their way. Without them, it cannot be told from a round in an outage.
	latest *claim.Bid
}

// giveUpIfAlwaysLate makes the refusal of bid permanent if the nodes have too often been too slow for a brief lock.
func (c *call) giveUpIfAlwaysLate(bid *claim.Bid, refusal *claim.Refusal) {
	elapsed := c.Group.Clock.Now().Sub(bid.Start)
	validity := bid.ValidUntil().Sub(bid.Start)
	if elapsed < validity || !c.settings().IsBrief(c.options.TTL) {
		return
	}
	if previous := c.late.latest; previous != nil && hasMajority(previous) {
		c.late.count++
	}
	c.late.latest = bid
	if c.late.count < settings.MaxLateRounds {
		return
	}
	refusal.Permanent = true
	refusal.Err = errs.Detail(errs.ErrNoQuorum, fmt.Errorf(
		"the nodes granted the lock too late in %d attempts: the last attempt took %v, "+
			"but the lock is valid for only %v: increase its Lease or TTL",
		c.late.count, elapsed.Round(time.Millisecond), validity))
}

// giveUpIfPartsAlwaysExpire is giveUpIfAlwaysLate for an attempt in which the first locks of a set have run out before
// another Locker had the last.
func (c *call) giveUpIfPartsAlwaysExpire(refusal *claim.Refusal) {
	if !c.settings().IsBrief(c.options.TTL) {
		return
	}
	c.late.count++
	if c.late.count >= settings.MaxLateRounds {
		refusal.Permanent = true
		refusal.Err = errs.Detail(errs.ErrNoQuorum, fmt.Errorf(
			"the nodes granted the lock too late in %d attempts: part of the multi-lock expired before the rest "+
				"was acquired: increase its Lease or TTL",
			c.late.count))
	}
}

// hasMajority reports whether a majority has granted bid, in time or not.
func hasMajority(bid *claim.Bid) bool {
	return broadcast.IsMajority(bid.Tally().Votes, func(vote *quorum.Vote) bool { return *vote == quorum.Granted })
}
