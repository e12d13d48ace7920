package claim

import (
	"cmp"
	"context"
	"errors"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// AwaitRelease waits until a majority has released the value, and returns the error for Unlock.
func (c *Claim) AwaitRelease(ctx context.Context) error {
	if decided := c.AwaitReleaseDecision(ctx); !decided {
		return nil
	}
	if c.minHold != nil {
		return c.minHold.awaitPlaceholders(ctx)
	}
	return c.releaseError(ctx, c.releaseOutcome())
}

// AwaitReleaseDecision waits until the release is decided and has been sent to all nodes. It returns false if
// it has not waited for the decision, because of WithEarlyUnlock.
func (c *Claim) AwaitReleaseDecision(ctx context.Context) (decided bool) {
	c.releaseSentToAll.Wait()
	if c.registry.group.Settings.EarlyUnlock && ctx.Err() == nil && c.minHold == nil && !c.isStored {
		c.awaitReleaseWritten()
		return false
	}
	select {
	case <-c.releaseBroadcast.Decided():
		c.awaitReleaseWritten()
	case <-ctx.Done():
	}
	// If ctx has ended, the application may be about to exit, so wait until all nodes have answered. The check is
	// outside the select, because that picks at random when both of its cases are ready.
	if ctx.Err() != nil {
		c.endStallTimeoutOfReleases()
		<-c.releaseFinished
	}
	return true
}

// endStallTimeoutOfReleases leaves a silent node only the node timeout for the release. During a Downgrade that
// includes the release of the writer's value, on which the outcome depends too.
func (c *Claim) endStallTimeoutOfReleases() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseBroadcast.StallTimeout().End()
	if c.minHold != nil {
		c.minHold.cancelStallCtx()
	}
	if writer := c.replacedWriterClaim; writer != nil && writer.releaseBroadcast != nil {
		writer.releaseBroadcast.StallTimeout().End()
	}
}

// awaitReleaseWritten waits until the release has been written to the connection of every node that has
// not answered it yet.
func (c *Claim) awaitReleaseWritten() {
	for i, n := range c.registry.group.Nodes {
		if c.releaseVote(i) == quorum.Pending {
			n.AwaitReleaseWritten(c.Value())
		}
	}
}

// releaseVote returns the vote of node i on the release.
func (c *Claim) releaseVote(i int) quorum.Vote {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.releaseBroadcast.VoteLocked(i)
}

// HadValue reports whether node i is known to have had the value.
func (c *Claim) HadValue(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.presence.Had(i)
}

// releaseOutcome returns the outcome of a release that is decided.
//
// A release that no majority confirms normally means that the lock was lost. That may be wrong if some node never
// had the lock, if a Downgrade left the nodes with two different values, or if half of the nodes were emptied. In those
// cases releaseOutcome waits for all nodes and judges their votes together.
func (c *Claim) releaseOutcome() quorum.Outcome {
	c.mu.Lock()
	outcome := c.releaseBroadcast.OutcomeLocked()
	someNodeNeverHadIt := c.becameLock && c.presence.Count() < c.registry.group.Size()
	writer := c.replacedWriterClaim
	halfMaySuffice := c.halfMaySufficeLocked()
	c.mu.Unlock()
	if outcome == quorum.Won || !someNodeNeverHadIt && writer == nil && !halfMaySuffice {
		return outcome
	}
	return c.awaitCombinedReleaseOutcome(cmp.Or(writer, c), outcome)
}

// awaitCombinedReleaseOutcome waits until all nodes have answered the releases of c and of original, and returns the
// combined outcome (see quorum.Claim.Released). During a Downgrade, original is the writer's claim, and otherwise
// it is c. outcome is the outcome for c alone.
func (c *Claim) awaitCombinedReleaseOutcome(original *Claim, outcome quorum.Outcome) quorum.Outcome {
	<-c.releaseBroadcast.Complete()
	<-original.releaseBroadcast.Complete()
	r := c.registry
	start := c.releaseBroadcast.Start
	combined := quorum.NewRound(r.group.Size(), start, c.ttl(), 0)
	emptiedNodes := 0
	confirmingNodes := 0
	for i := range r.group.Size() {
		vote := c.releaseVote(i)
		originalVote := original.releaseVote(i)
		if originalVote == quorum.Granted || vote == quorum.Refused {
			vote = originalVote
		}
		combined.Reply(i, vote, start)
		if vote == quorum.Granted {
			confirmingNodes++
		}
		lostTheValue := vote == quorum.Refused && original.HadValue(i)
		if outcome == quorum.Held && lostTheValue && r.fleet.KnownNotToVote(i, start) {
			emptiedNodes++
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	half := r.group.Size() / 2
	if original.halfMaySufficeLocked() && emptiedNodes == half && confirmingNodes == half {
		return quorum.Won
	}
	return original.presence.Released(combined, emptiedNodes)
}

// halfMaySufficeLocked reports whether the value is that of a long lock on an even number of nodes. Such a lock is
// still held while half of them wait for its copy, since the other half keeps everybody out (R19).
func (c *Claim) halfMaySufficeLocked() bool {
	return c.becameLock && c.registry.group.Size()%2 == 0 && c.MayBeListedLocked()
}

// releaseError returns the error of Unlock for the outcome of a release.
func (c *Claim) releaseError(ctx context.Context, outcome quorum.Outcome) error {
	switch outcome {
	case quorum.Won:
		return nil
	case quorum.Held:
		return errs.Because(errs.ErrLost, "the lock was no longer held on a majority of the nodes")
	}
	return c.unconfirmedError(ctx, errors.New("release not confirmed"))
}

// unconfirmedError returns the error for a release that too few nodes have confirmed.
func (c *Claim) unconfirmedError(ctx context.Context, reason error) error {
	reasons := append([]error{reason}, c.releaseBroadcast.Tally().NodeErrors()...)
	if ctx.Err() != nil {
		reasons = append(reasons, ctx.Err())
	}
	return errs.Detail(errs.ErrNoQuorum, reasons...)
}

// CheckReleased asks the nodes whether a majority is without the value. It returns ErrNoQuorum if too few
// nodes answer to tell.
func (c *Claim) CheckReleased(ctx context.Context) (bool, error) {
	group := c.registry.group
	req := protocol.CheckHolder{Key: c.Key(), Value: c.Value()}.Request()
	req.TTL = c.ttl() // A stalled node is not worth a longer wait than for the lock itself.
	t, err := group.Gather(ctx, req)
	if err != nil {
		return false, err
	}
	// A node that a Resume or a Downgrade has not reached still holds the lock, under the old value.
	oldValue := c.replacedValue()
	withOldValue := 0
	for i, reply := range t.Replies {
		// A long value of another library is reported in part. A false match only keeps the lock from counting as released.
		mayBeOldValue := reply.Holder == oldValue || reply.Holder == protocol.CutValue(oldValue)
		if t.Votes[i] == quorum.Refused && oldValue != "" && mayBeOldValue {
			withOldValue++
		}
	}
	switch {
	case t.Count(quorum.Refused)-withOldValue >= group.Majority():
		return true, nil
	case t.Count(quorum.Granted)+withOldValue > group.Size()-group.Majority():
		return false, nil
	}
	return false, t.NoQuorumError()
}
