package acquire

import (
	"cmp"
	"errors"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/errs"
)

var (
	// errRenewalsLate says that a call was held back to protect the locks that are held (R12).
	errRenewalsLate = errs.Because(errs.ErrOverloaded,
		"this Locker takes no new locks while its renewals are late: hold fewer locks, or give them a longer TTL")
	// errOverloaded is the error of such a call if it has not asked the nodes.
	errOverloaded = errs.Detail(errs.ErrNoQuorum, errRenewalsLate)
)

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

// awaitPendingAdmission waits for an admission that was not immediate. An overload may last for hours, so it ends
// the wait in LanePrompt. A call in that lane is a try, or is in the middle of an attempt and may hold part of a set.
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

// addOverloadToLastFailure adds the overload of the Locker, if any, to the reason why the call has not got its lock.
func (c *call) addOverloadToLastFailure() {
	if c.Group.Admission.IsOverloaded() && !errors.Is(c.lastFailure, errs.ErrOverloaded) {
		c.lastFailure = errs.Detail(cmp.Or(c.lastFailure, errs.ErrNoQuorum), errRenewalsLate)
	}
}
