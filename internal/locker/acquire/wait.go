package acquire

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// wait makes attempts until one wins, or until a holder hands the lock off. Otherwise it returns
//
//   - the error of ctx, if that ends;
//   - ErrWaitOver, if the Wait runs out;
//   - ErrClosed, if the Locker is closed;
//   - the Refusal of the last attempt, if a retry cannot succeed, or FailOnNoQuorum forbids it.
func (c *call) wait(attempt func() error) (err error) {
	defer c.releaseSubscriptions()
	if c.options.IsTry() {
		return c.waitForNodes(attempt)
	}
	defer func() { c.unwatchHolders(err == nil) }()
	c.admissionLane = admission.LaneWaiters
	if c.shouldQueueFirst() {
		if done, err := c.waitInQueues(attempt); done {
			return err
		}
	}
	for attempts := 1; ; attempts++ {
		// A node may return during the attempt, too late to vote in it.
		nodeReturned := c.Group.Admission.NodeReturned()
		refusal, err := c.runAttempt(attempt)
		if refusal == nil {
			return err
		}
		if c.waitIsOver() {
			return errs.ErrWaitOver
		}
		c.emitWaitStarted()
		refusedAt := time.Now()

		// The queues are useless while too few nodes answer. A Fair call joins them anyway, to keep its position.
		if c.queueTopics != nil && (c.options.Fair || !errors.Is(c.lastFailure, errs.ErrNoQuorum)) {
			if done, err := c.waitInQueues(attempt); done {
				return err
			}
		}
		if c.waitIsOver() {
			return errs.ErrWaitOver
		}
		if err := c.backOff(attempts, refusal, refusedAt, nodeReturned); err != nil {
			return err
		}
		c.observeHolders(refusal) // After the pause, the replies of the slower nodes have arrived too.
		c.admissionLane = admission.LaneRetries
		if c.options.FailOnNoQuorum {
			// During an outage the lane of retries hardly moves, so the call would learn of it late.
			c.admissionLane = admission.LaneWaiters
		}
	}
}

func (c *call) releaseSubscriptions() {
	if c.retainsSubscriptions {
		c.Subscriptions.Release()
	}
}

// shouldQueueFirst reports whether the call should join the queue without trying for the lock first. It should
// if that attempt would overtake other waiters or would be in vain.
func (c *call) shouldQueueFirst() bool {
	switch {
	case !c.hasTimeToQueue() && !c.Subscriptions.Ready():
		return false
	case c.options.Fair && c.timeLeft() < 3*c.settings().NodeTimeout:
		// After a split vote, the call would need time to subscribe, to poll and to make another attempt.
		return c.queueTopics != nil
	case !c.options.Fair && (len(c.targets) > 1 || c.options.Shared):
		// That other calls wait is no reason, because they may be readers, or sets that have given way.
		return false
	}
	return slices.ContainsFunc(c.queueTopics, c.Waiters.Contended)
}

// hasTimeToQueue reports whether the call has time for the queues, even if it must first subscribe to the nodes' messages.
func (c *call) hasTimeToQueue() bool { return c.timeLeft() >= c.settings().NodeTimeout }

// runAttempt makes one attempt. A non-nil refusal means that it failed but a later attempt may succeed.
// Otherwise the error, which is nil on success, is the final result of the call.
func (c *call) runAttempt(attempt func() error) (*claim.Refusal, error) {
	err := attempt()
	c.firstAttemptDone = true
	if err == nil {
		c.Group.Admission.SetOutage(false)
		return nil, nil
	}
	if err == errOverloaded {
		c.lastFailure = err
		return &claim.Refusal{Err: err, FreeIn: settings.Forever}, nil // The next attempt waits for admission.
	}
	refusal := claim.AsRefusal(err)
	if refusal == nil || refusal.Permanent {
		return nil, err
	}
	c.Group.Admission.SetOutage(refusal.Outage())
	c.lastFailure = refusal.Err
	if refusal.Bid != nil && refusal.HeldByAnother() {
		c.Claims.WarnOfDataKey(refusal.Tally, refusal.Bid.Request.Key)
	}
	if c.options.FailOnNoQuorum && errors.Is(refusal.Err, errs.ErrNoQuorum) {
		return nil, refusal
	}
	return refusal, nil
}

// backOff sleeps until it is time to retry; attempts is the number made so far. It first waits until the nodes
// have released the keys of the refused attempt, which would block the next one. During an outage, nodeReturned ends
// the sleep.
func (c *call) backOff(attempts int, refusal *claim.Refusal, refusedAt time.Time, nodeReturned <-chan struct{}) error {
	if err := c.awaitRollBack(refusal); err != nil {
		return err
	}
	c.backoff = c.settings().Backoff(attempts)

	// If nodes are in quarantine, sleep until it ends. Recheck at every heartbeat, as Bootstrap may end it early.
	quarantine := min(refusal.Tally.TimeUntilQuarantinesEnd(), c.settings().Heartbeat())
	pause := max(c.backoff, quarantine)
	if !errors.Is(c.lastFailure, errs.ErrNoQuorum) {
		pause = min(pause, refusal.FreeIn)
	}
	pause -= time.Since(refusedAt)
	// A call makes a last attempt when its Wait ends. A context would cut that attempt short, so it comes earlier.
	nodeTimeout := c.settings().NodeTimeout
	if left := c.contextLeft(); pause >= left && left > nodeTimeout {
		pause = left - nodeTimeout
	}
	if !refusal.Outage() {
		nodeReturned = nil
	}
	return c.Group.SleepUnlessWoken(c.ctx, min(pause, c.longestPause()), nodeReturned)
}

// longestPause returns how long the call may sleep before its next attempt.
func (c *call) longestPause() time.Duration {
	if c.options.IsTry() {
		// A non-blocking call that slept for longer than a heartbeat could miss the MinHold of another host.
		return min(c.waitForNodesLeft(), c.settings().Heartbeat())
	}
	if c.options.FailOnNoQuorum {
		// Outside the queues, only an attempt shows the call an outage.
		return min(c.waitLeft(), c.settings().Heartbeat())
	}
	return c.waitLeft()
}
