package acquire

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/quorum"
)

// This file implements the option WaitForNodes, which makes a non-blocking call retry while too few nodes vote or a tie
// is unresolved.
//
// With MinHold the call represents one run of a job, and waiting must not repeat that run. Suppose that hosts A and B
// ask at 0 s with a MinHold of 5 s, and B is cut off until 8 s. A runs the job, and at 8 s the name is free again. So B
// takes the lock only within half a MinHold of a time at which nobody can have had it: the beginning of the call, or a
// reply that shows a quarantine. The other half is for the difference between the clocks of the hosts.
//
// Stretching the winner's MinHold over the whole wait would be simpler, but would also keep out the next runs.

var errMayHaveRun = errors.New("the nodes were unreachable, or the vote was split between clients, " +
	"for more than half of MinHold: another client may have held the lock in the meantime")

// waitForNodes is the counterpart of wait for a non-blocking call. It repeats the attempt only while it lacks votes,
// and WaitForNodes allows it.
func (c *call) waitForNodes(attempt func() error) error {
	probe := c.probeForQuarantine // Bound inside the loop, the method would move every call to the heap.
	next := attempt
	for attempts := 1; ; attempts++ {
		nodeReturned := c.Group.Admission.NodeReturned()
		refusal, err := c.runAttempt(next)
		if refusal == nil {
			return err
		}
		if c.waitForNodesLeft() <= 0 || !c.lacksOnlyVotes(refusal) {
			return refusal
		}
		// In a tie enough nodes vote, so a quarantine does not prevent other clients from acquiring the lock.
		if refusal.Tally.TooFewVoted() && isDueToQuarantine(refusal.Tally) {
			c.recordQuarantine()
		}
		c.emitWaitStarted()
		if err := c.backOff(attempts, refusal, time.Now(), nodeReturned); err != nil {
			return err
		}
		next = attempt
		if c.timeToTakeLock() <= 0 {
			next = probe
		}
	}
}

func (c *call) waitForNodesLeft() time.Duration { return c.options.WaitForNodes - time.Since(c.began) }

// lacksOnlyVotes reports whether a non-blocking call was refused for lack of votes, and not because of a holder or an
// overload.
func (c *call) lacksOnlyVotes(refusal *claim.Refusal) bool {
	if refusal.HeldByAnother() && refusal.Tally.TooFewVoted() {
		// The first nodes that vote again may have fresh keys from competing calls, whose rounds fail too.
		_, holderSeen := c.votersWithoutHolder(refusal)
		return !holderSeen
	}
	return errors.Is(refusal.Err, errs.ErrNoQuorum) && !errors.Is(refusal.Err, errs.ErrOverloaded)
}

// isDueToQuarantine reports whether the nodes would make a majority with those that are in quarantine or catching up.
// Other clients are then taken to be refused too.
func isDueToQuarantine(t broadcast.Tally) bool {
	quarantined := 0
	failed := 0
	for _, reply := range t.Replies {
		switch {
		case errors.Is(reply.Err, nodeerror.ErrReplicaMissing):
			failed++ // Other clients may have found a new master that votes.
		case reply.Behind || errors.Is(reply.Err, nodeerror.ErrQuarantine):
			quarantined++
		case reply.Err != nil && reply.Err != nodeerror.ErrWithdrawn:
			failed++
		}
	}
	return quarantined > 0 && len(t.Replies)-failed >= quorum.Majority(len(t.Replies))
}

// recordQuarantine records that no client can acquire the lock now, and makes a short MinHold long enough for the other
// waiting hosts.
func (c *call) recordQuarantine() {
	c.sawQuarantineAt = c.Group.Clock.Now()
	if c.options.MinHold > 0 {
		c.options.MinHold = max(c.options.MinHold, settings.MinHoldAfterQuarantine)
	}
	if c.options.DeferredMinHold > 0 {
		c.options.DeferredMinHold = max(c.options.DeferredMinHold, settings.MinHoldAfterQuarantine)
	}
}

func (c *call) minHold() time.Duration { return max(c.options.MinHold, c.options.DeferredMinHold) }

// timeToTakeLock returns for how much longer a non-blocking call can acquire its lock without repeating another host's
// run. It is settings.Forever unless the call has both WaitForNodes and MinHold.
func (c *call) timeToTakeLock() time.Duration {
	if c.options.WaitForNodes == 0 || c.minHold() == 0 {
		return settings.Forever
	}
	since := c.beganOnLockerClock
	if !c.sawQuarantineAt.IsZero() {
		since = c.sawQuarantineAt
	}
	return c.minHold()/2 - c.Group.Clock.Now().Sub(since)
}

// probeForQuarantine takes the place of an attempt that could repeat a run, and never succeeds. Nodes that come back
// from a restart or a failover are in quarantine, which allows the call to continue.
func (c *call) probeForQuarantine() error {
	if err := c.confirmGroupCount(); err != nil {
		return err
	}
	t, err := c.probe(c.ctx, c.stallTimeoutLeft())
	switch {
	case err != nil:
		return err
	case t.Outcome == quorum.Won && errors.Is(c.lastFailure, errs.ErrWrongType):
		return c.lastFailure
	case t.Outcome == quorum.Won:
		return errs.Detail(errs.ErrNoQuorum, errMayHaveRun)
	}
	return claim.Refuse(t, t.RoundError())
}
