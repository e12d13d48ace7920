package acquire

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
)

// maxSearchers is how many waiting calls of one Locker search for a permit by themselves at the same time.
// Further calls join the queue at once, where a single poll serves all of them.
const maxSearchers = 8

// wait makes attempts until one wins, or until a holder hands the lock over. Otherwise it returns
//
//   - the error of ctx, if that ends;
//   - ErrWaitOver, if the Wait runs out;
//   - ErrClosed, if the Locker is closed;
//   - the Refusal of the last attempt, if a retry cannot succeed.
func (c *call) wait(attempt func() error) error {
	// A call that waits in the queues would never learn that its TTL is too long, so that is checked first.
	if err := c.Fleet.CheckTTL(c.ctx, c.options.TTL); err != nil {
		return err
	}
	defer c.releaseSubscriptions()
	if !c.options.IsTry() {
		c.lane = admission.LaneWaiters
	}
	if c.shouldQueueFirst() {
		if done, err := c.waitInQueues(attempt); done {
			return err
		}
	}
	for attempts := 1; ; attempts++ {
		refusal, err := c.runAttempt(attempt)
		if refusal == nil {
			return err
		}
		if c.waitIsOver() {
			return errs.ErrWaitOver
		}
		c.emitWaitStarted()
		refusedAt := time.Now()

		// Without a quorum the queues cannot serve anybody. A Fair call joins them anyway, to keep its order.
		if c.topics != nil && (c.options.Fair || !errors.Is(c.lastResult, errs.ErrNoQuorum)) {
			if done, err := c.waitInQueues(attempt); done {
				return err
			}
		}
		if err := c.backOff(attempts, refusal, refusedAt); err != nil {
			return err
		}
	}
}

func (c *call) releaseSubscriptions() {
	if c.retainsSubscriptions {
		c.Subscriptions.Release()
	}
}

// shouldQueueFirst reports whether the call should join the queue without a first attempt, because that
// attempt would overtake other waiters or would be in vain.
func (c *call) shouldQueueFirst() bool {
	if len(c.topics) != 1 || len(c.targets) != 1 || c.options.IsTry() {
		return false
	}
	if c.waitLeft() < c.settings().NodeTimeout && !c.Subscriptions.Ready() {
		// The Wait could be over before the Locker has subscribed.
		return false
	}
	if c.semaphore != nil && c.FreeSlots.Searchers(c.semaphore.slots) >= maxSearchers {
		return true
	}
	return c.options.Fair || !c.options.Shared && c.Waiters.Contended(c.topics[0])
}

// runAttempt makes one attempt. It returns the refusal if a later attempt may succeed. Otherwise the
// refusal is nil, and the error is the result of the call.
func (c *call) runAttempt(attempt func() error) (*claim.Refusal, error) {
	err := attempt()
	c.attempted = true
	if err == nil {
		c.Group.Admission.SetOutage(false)
		return nil, nil
	}
	refusal := claim.AsRefusal(err)
	if refusal == nil || refusal.Permanent {
		return nil, err
	}
	c.Group.Admission.SetOutage(refusal.Outage())
	c.lastResult = refusal.Err
	return refusal, nil
}

// backOff returns when it is time to retry, after the given number of attempts. It also waits for the
// roll-back of the refused attempt, whose keys would block the next attempt.
func (c *call) backOff(attempts int, refusal *claim.Refusal, refusedAt time.Time) error {
	if c.waitIsOver() {
		return errs.ErrWaitOver
	}
	if err := c.awaitRollBack(refusal, c.waitTimeout()); err != nil {
		return err
	}
	c.lane = admission.LaneRetries
	c.backoff = c.settings().Backoff(attempts)

	// A quarantine is waited out one heartbeat at a time, because Bootstrap may end it early.
	quarantine := min(refusal.Tally.TimeUntilQuarantinesEnd(), c.settings().Heartbeat())
	pause := max(c.backoff, quarantine)
	if !errors.Is(c.lastResult, errs.ErrNoQuorum) {
		pause = min(pause, refusal.FreeIn)
	}
	pause -= time.Since(refusedAt)
	return c.Group.Sleep(c.ctx, min(pause, c.waitLeft()))
}
