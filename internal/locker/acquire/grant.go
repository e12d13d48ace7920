package acquire

import (
	"errors"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/locker/waitqueue"
	"github.com/quorumlock/redlock/quorum"
)

// acceptGrant turns a grant, a key that the previous holder handed off, into the call's lock. If that fails,
// the key is given back. A non-nil refusal means that the call should keep waiting. Otherwise the error is the
// final result of the call.
func (c *call) acceptGrant(wakeup waitqueue.Wakeup) (*claim.Refusal, error) {
	c.targets[0].key = wakeup.Grant.Key
	c.hasWaitedInQueues = true
	// Only a first attempt may overrun the option Wait. Requests that follow a handoff get no such exemption.
	c.firstAttemptDone = true
	var err error
	if c.canKeepGrant(wakeup.Grant) {
		err = c.holdGrantedKeyAsIs(wakeup.Grant, wakeup.Claim)
	} else {
		err = c.rewriteGrantedKey(wakeup.Claim)
	}
	if errors.Is(err, errs.ErrLost) {
		// The key that was handed off has expired or was deleted, so the call keeps waiting.
		return &claim.Refusal{Err: err}, nil
	}
	if refusal := claim.AsRefusal(err); refusal != nil {
		return refusal, nil
	}
	return nil, err
}

// canKeepGrant reports whether a key that was handed off can serve as the lock without asking the nodes again.
// The key must match this call's options, have a fencing token, and have most of its validity left.
func (c *call) canKeepGrant(grant *waiting.Grant) bool {
	for _, fromNode := range grant.Nodes {
		if fromNode.IsVote() && fromNode.Token == 0 && c.settings().Fencing {
			// The previous holder used WithoutFencing, so its handoff did not produce a fencing token.
			return false
		}
	}
	maxAge := c.options.TTL / 4 // Safety needs this limit too; see ValidFrom in package nodeclock.
	if c.options.LeaseGiven {
		// A Lease is never renewed, so it cannot regain the time that has passed. Its limit is stricter.
		maxAge = c.options.TTL / 10
	}
	age := c.Group.Clock.Now().Sub(grant.ValidFrom)
	return grant.UsableUnchanged && age <= min(maxAge, c.settings().MinQuarantine/2)
}

// holdGrantedKeyAsIs makes a key that was handed off the call's lock. Each recent message about the handoff
// counts as a yes vote, and validity counts from grant.ValidFrom. No request is sent, unless the fencing token has to
// be written back to the nodes.
func (c *call) holdGrantedKeyAsIs(grant *waiting.Grant, handedOff *claim.Claim) error {
	if !c.Claims.Track(handedOff) {
		c.Waiters.GiveBack(handedOff)
		return errs.ErrClosed
	}
	votes := make([]quorum.Vote, len(grant.Nodes))
	for i, fromNode := range grant.Nodes {
		if fromNode.IsVote() {
			votes[i] = quorum.Granted
		} else {
			// This node may have the key, or may still hand it off.
			votes[i] = quorum.Unknown
		}
	}
	bid := c.newBid(handedOff.FirstRequest(), grant.ValidFrom, []*claim.Claim{handedOff})
	bid.SendWithKnownVotes(votes)
	return c.holdOrRollBack(c.targets, bid)
}

// rewriteGrantedKey writes a new value into a key that was handed off, as Resume does. The lock thereby gets a
// token and its full TTL. The key is never free in between, so no later waiter can take it.
func (c *call) rewriteGrantedKey(handedOff *claim.Claim) error {
	c.replacesGrant = true
	err := c.replaceValue(handedOff.Value())
	c.replacesGrant = false
	// The old value is released even if the replacement succeeded, because a slow node may have set it only now.
	c.Waiters.GiveBack(handedOff)
	return err
}
