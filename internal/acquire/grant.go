package acquire

import (
	"errors"

	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/internal/waitqueue"
	"github.com/quorumlock/redlock/quorum"
)

// acceptGrant makes the call's lock from a key that was handed over. If that fails, the key is given back.
// acceptGrant returns a refusal if the call should continue to wait. Otherwise the refusal is nil, and the
// error is the result of the call.
func (c *call) acceptGrant(wakeup waitqueue.Wakeup) (*claim.Refusal, error) {
	c.targets[0].key = wakeup.Grant.Key
	c.queued = true
	// A hand-over does not count as a first attempt, so the Wait limits the rounds that it may need.
	c.attempted = true
	var err error
	if c.canKeepGrant(wakeup.Grant) {
		err = c.keepGrant(wakeup.Grant, wakeup.Claim)
	} else {
		err = c.replaceGrant(wakeup.Claim)
	}
	if errors.Is(err, errs.ErrLost) {
		// The key of the grant has expired or was deleted, so the call continues to wait.
		return &claim.Refusal{Err: err}, nil
	}
	if refusal := claim.AsRefusal(err); refusal != nil {
		return refusal, nil
	}
	return nil, err
}

// canKeepGrant reports whether a grant can become the lock without another round. The grant must have been
// made for this call's options, must have a fencing token, and must have most of its validity left.
func (c *call) canKeepGrant(grant *waiting.Grant) bool {
	for _, fromNode := range grant.Nodes {
		if fromNode.MessageReceived && fromNode.Token == 0 && c.settings().Fencing {
			// The previous holder used WithoutFencing, so its hand-over has raised no counter.
			return false
		}
	}
	maxAge := c.options.TTL / 4
	if c.options.LeaseGiven {
		// No renewal makes up for the time that a Lease has lost.
		maxAge = c.options.TTL / 10
	}
	age := c.Group.Clock.Now().Sub(grant.ValidFrom)
	return grant.UsableUnchanged && age <= min(maxAge, c.settings().MinQuarantine/2)
}

// keepGrant makes a grant the lock. It treats the nodes' messages as the votes of a round that began at
// grant.ValidFrom, so it sends no request unless the token has to be written back.
func (c *call) keepGrant(grant *waiting.Grant, handedOver *claim.Claim) error {
	if !c.Claims.Track(handedOver) {
		c.Waiters.GiveBack(handedOver)
		return errs.ErrClosed
	}
	votes := make([]quorum.Vote, len(grant.Nodes))
	for i, fromNode := range grant.Nodes {
		if fromNode.MessageReceived {
			votes[i] = quorum.Granted
		} else {
			// This node may still hand the key over.
			votes[i] = quorum.Unknown
		}
	}
	bid := c.newBid(handedOver.FirstRequest(), grant.ValidFrom, []*claim.Claim{handedOver})
	bid.SendWithKnownVotes(votes)
	return c.conclude(c.targets, bid)
}

// replaceGrant replaces the value of a grant by a new one, as Resume does. That gives the lock a token and
// its full TTL, and leaves no gap in which a later waiter could take the key.
func (c *call) replaceGrant(handedOver *claim.Claim) error {
	_, err := c.resume(handedOver.Value())
	// The old value is released even after a win, because a slow node may have set it only now.
	c.Waiters.GiveBack(handedOver)
	return err
}
