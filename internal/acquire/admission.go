package acquire

import (
	"errors"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/errs"
)

// errOverloaded is the error of a call that was held back to protect the locks that are held (R12).
var errOverloaded = errs.Detail(errs.ErrNoQuorum, errs.Detail(errs.ErrOverloaded, errors.New(
	"this Locker takes no new locks while its renewals are behind: hold fewer locks, or give them a longer TTL")))

// awaitAdmission waits until the Locker's limit on requests in flight lets the call send one request to all
// nodes. The error is errOverloaded, ErrWaitOver, ErrClosed, or the error of ctx.
func (c *call) awaitAdmission() error {
	lane := c.admissionLane
	pending := c.Group.Admission.Enqueue(lane, min(c.backoff, c.settings().Heartbeat()))
	// Only the first request of an attempt queues behind other waiting calls. Its later requests use LanePrompt.
	c.admissionLane = admission.LanePrompt
	var err error
	if !pending.Immediate() {
		err = c.awaitPendingAdmission(pending, lane)
	}
	if err == nil {
		err = c.Group.CheckOpen(c.ctx)
	}
	if err != nil {
		c.Group.Admission.Cancel(pending)
	}
	return err
}

// awaitPendingAdmission waits for an admission that was not immediate. An overload may last for hours, so it ends
// the wait in LanePrompt, whose calls must not wait or may hold other locks.
func (c *call) awaitPendingAdmission(pending *admission.Admission, lane admission.Lane) error {
	if lane != admission.LanePrompt {
		return c.Group.AwaitUntil(c.ctx, pending.Ready(), c.waitTimeout())
	}
	select {
	case <-pending.Ready():
		return nil
	case <-c.Group.Admission.Overloaded():
		return errOverloaded
	case <-c.waitTimeout():
		return errs.ErrWaitOver
	case <-c.ctx.Done():
		return c.ctx.Err()
	case <-c.Group.Closing:
		return errs.ErrClosed
	}
}

// isOverloaded reports whether the Locker holds back all new locks.
func (c *call) isOverloaded() bool {
	select {
	case <-c.Group.Admission.Overloaded():
		return true
	default:
		return false
	}
}
