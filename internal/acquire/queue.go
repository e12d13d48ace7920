package acquire

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/internal/waitqueue"
	"github.com/quorumlock/redlock/node"
)

// waitInQueues waits in the queues of the nodes, and makes an attempt whenever it is the call's turn.
//
// If done is true, err is the result of the call. Otherwise the caller must make the next attempt itself,
// because the queues cannot be used, or because the Wait has ended before the call had any result.
func (c *call) waitInQueues(attempt func() error) (done bool, err error) {
	if !c.retainsSubscriptions {
		c.retainsSubscriptions = true
		c.Subscriptions.Retain()
	}
	if !c.Subscriptions.AwaitReady(c.ctx, c.waitLeft()) {
		return false, nil
	}

	waiter := c.newWaiter()
	wakeups := c.Waiters.Arrive(waiter)
	defer c.Waiters.Depart(waiter)
	timeout := c.waitTimeout()
	// inOvertime is true once the Wait is over and the call waits only for the result of its first poll.
	inOvertime := false
	for {
		select {
		case wakeup := <-wakeups:
			switch wakeup.Reason {
			case waiting.Blocked:
				c.queued = true
				if inOvertime {
					return c.leaveAfterWait(waiter)
				}
				c.recordObstacle(waiter)
			case waiting.PollsUnsupported, waiting.PollsUnanswered:
				c.leaveUnusableQueues(wakeup.Reason)
				return false, nil
			case waiting.Handed, waiting.Turn:
				if done, err := c.actOnWakeup(waiter, wakeup, attempt); done {
					return true, err
				}
			}
		case <-timeout:
			if inOvertime || c.lastResult != nil || !c.Waiters.FirstPollInFlight(waiter) {
				return c.leaveAfterWait(waiter)
			}
			// The poll in flight counts as the call's first attempt, which the Wait never cuts short. A round
			// would have to wait behind that poll anyway.
			inOvertime = true
			timeout = time.After(c.settings().NodeTimeout)
		case <-c.ctx.Done():
			c.recordObstacle(waiter)
			return true, c.ctx.Err()
		case <-c.Group.Closing:
			return true, errs.ErrClosed
		}
	}
}

// newWaiter describes the call to the waiting machine.
func (c *call) newWaiter() *waiting.Call {
	waiter := &waiting.Call{
		Topics:    c.topics,
		Size:      len(c.targets) / len(c.topics),
		Fair:      c.options.Fair,
		TTL:       c.options.TTL,
		StartedAt: c.arrival,
		Deadline:  c.deadline(),
	}
	if c.options.Shared {
		waiter.Kind = waiting.Reader
	} else if len(c.targets) > 1 {
		waiter.Kind = waiting.Set
	}
	for range c.topics {
		waiter.Values = append(waiter.Values, c.Claims.NewValue(c.options.Shared, c.options.Meta))
	}
	return waiter
}

// leaveUnusableQueues prepares the call for retries, because the nodes reject its polls or do not answer
// them. If the nodes have a fault, the next round will report it.
func (c *call) leaveUnusableQueues(reason waiting.Reason) {
	c.queued = false
	if reason == waiting.PollsUnsupported {
		c.topics = nil
	}
}

// actOnWakeup takes a key that was handed over, or makes an attempt in the call's turn. If done is false, the
// call has not got its lock and continues to wait.
func (c *call) actOnWakeup(waiter *waiting.Call, wakeup waitqueue.Wakeup, attempt func() error) (done bool, err error) {
	var refusal *claim.Refusal
	if wakeup.Reason == waiting.Handed {
		refusal, err = c.acceptGrant(wakeup)
	} else {
		refusal, err = c.attemptInTurn(wakeup.Slot, attempt)
	}
	if refusal == nil {
		return true, err
	}
	if c.waitIsOver() {
		return true, errs.ErrWaitOver
	}
	c.Waiters.AttemptFailed(waiter)
	return false, nil
}

// attemptInTurn makes the attempt of a call whose turn has come, and has the results of runAttempt. For a
// permit, slot is the slot to ask for.
func (c *call) attemptInTurn(slot int, attempt func() error) (*claim.Refusal, error) {
	c.inTurn = true
	c.turnSlot = slot
	c.lane = c.Group.Admission.LaneForTurn()
	refusal, err := c.runAttempt(attempt)
	c.inTurn = false
	if refusal != nil {
		c.emitWaitStarted()
	}
	return refusal, err
}

// leaveAfterWait returns the results of waitInQueues for a call whose Wait is over. A call that has not
// been refused yet still gets its first attempt.
func (c *call) leaveAfterWait(waiter *waiting.Call) (done bool, err error) {
	if !c.attempted && c.pollListedFreeSlots(waiter) {
		return false, nil
	}
	c.recordObstacle(waiter)
	if c.lastResult == nil {
		return false, nil
	}
	return true, errs.ErrWaitOver
}

// pollListedFreeSlots reports whether the latest poll for a permit has listed free slots. Even if they have
// all gone to earlier calls, more may be free, because a node lists only a limited number at once.
func (c *call) pollListedFreeSlots(waiter *waiting.Call) bool {
	if c.semaphore == nil {
		return false
	}
	_, replies := c.Waiters.Obstacle(waiter)
	return broadcast.IsMajority(replies, func(r *node.Reply) bool { return len(r.Free) > 0 })
}

// recordObstacle stores what the polls have found as the call's lastResult.
func (c *call) recordObstacle(waiter *waiting.Call) {
	obstacle, replies := c.Waiters.Obstacle(waiter)
	t := c.Group.TallyOf(replies)
	switch {
	case obstacle == waiting.NoKnownObstacle:
		return
	case obstacle == waiting.NoQuorum:
		c.lastResult = t.NoQuorumError()
	case waiter.Kind == waiting.Set && errors.Is(c.lastResult, errs.ErrHeld):
		// The error of the set's last round is kept, because it says which names or permits were missing.
	case c.semaphore == nil:
		c.lastResult = errs.Detail(errs.ErrHeld, t.NodeErrors()...)
	case obstacle == waiting.OthersFirst:
		c.lastResult = othersWaitError(t)
	default:
		c.lastResult = c.semaphore.exhaustedError(t)
	}
	c.emitWaitStarted()
}
