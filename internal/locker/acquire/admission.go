package acquire

import (
	"cmp"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/errs"
)

// errOverloaded is the error of a call that an overload has held back before it could ask the nodes.
var errOverloaded = errs.Detail(errs.ErrNoQuorum, errs.ErrRenewalsLate)

// awaitAdmission waits until the Locker's limit on requests in flight lets the call send one request to all
// nodes. The error is errOverloaded, ErrWaitOver, ErrClosed, or the error of ctx.
func (c *call) awaitAdmission(cost int) error {
	lane := c.admissionLane
	pending := c.Group.Admission.Enqueue(lane, cost, min(c.backoff, c.settings().Heartbeat()))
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
		c.Group.Admission.Cancel(pending, cost)
	}
	return err
}

// awaitPendingAdmission waits for an admission that was not immediate. An overload may last for hours, so it ends the
// wait in LanePrompt. A call in that lane is non-blocking, or is in the middle of an attempt and may hold part of a
// set. A call in another lane keeps waiting, and emits WaitStarted.
func (c *call) awaitPendingAdmission(pending *admission.Admission, lane admission.Lane) error {
	timeout := c.waitTimeout()
	if lane == admission.LanePrompt {
		return c.awaitAdmissionUnlessOverloaded(pending, timeout)
	}
	if !c.waitIsOver() {
		if err := c.awaitAdmissionUnlessOverloaded(pending, timeout); err != errOverloaded {
			return err
		}
		c.emitWaitStartedBecause(errOverloaded)
	}
	return c.Group.AwaitUntil(c.ctx, pending.Ready(), timeout)
}

// awaitAdmissionUnlessOverloaded returns errOverloaded as soon as the Locker is overloaded. timeout may be nil.
func (c *call) awaitAdmissionUnlessOverloaded(pending *admission.Admission, timeout <-chan time.Time) error {
	select {
	case <-pending.Ready():
		return nil
	case <-c.Group.Admission.Overloaded():
		return errOverloaded
	case <-timeout:
		return errs.ErrWaitOver
	case <-c.ctx.Done():
		return c.ctx.Err()
	case <-c.Group.Closing:
		return errs.ErrClosed
	}
}

// addOverloadToLastFailure adds the overload of the Locker, if any, to the reason why the call has not got its lock.
func (c *call) addOverloadToLastFailure() {
	if c.Group.Admission.IsOverloaded() && !errors.Is(c.lastFailure, errs.ErrOverloaded) {
		c.lastFailure = errs.Detail(cmp.Or(c.lastFailure, errs.ErrNoQuorum), errs.ErrRenewalsLate)
	}
}
