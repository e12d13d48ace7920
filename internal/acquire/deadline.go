package acquire

import (
	"time"

	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/settings"
)

// This file has the rules of the option Wait. While a majority of the nodes answers, a call ends at most
// one round trip after its Wait. Only the first attempt always runs to its decision, so that even the
// shortest Wait gets a lock that is free.

// waitLeft returns how much of the Wait remains, or settings.Forever if the call has no Wait.
func (c *call) waitLeft() time.Duration {
	if !c.options.WaitGiven {
		return settings.Forever
	}
	return c.options.Wait - time.Since(c.began)
}

// waitIsOver reports whether the call's Wait has run out.
func (c *call) waitIsOver() bool { return c.waitLeft() <= 0 }

// waitTimeout returns a channel that fires when the Wait is over. It is nil for a call without a Wait, and
// for a try, whose only attempt runs to its end.
func (c *call) waitTimeout() <-chan time.Time {
	if !c.options.WaitGiven || c.options.IsTry() {
		return nil
	}
	return time.After(c.waitLeft())
}

// attemptIsLimited reports whether the Wait may cut the present attempt short.
func (c *call) attemptIsLimited() bool {
	return c.attempted && c.options.WaitGiven && !c.options.IsTry()
}

// attemptIsOverdue reports whether the present attempt must not begin another round trip.
func (c *call) attemptIsOverdue() bool { return c.attemptIsLimited() && c.waitIsOver() }

// attemptTimeout returns a channel that fires when the present attempt is overdue, or nil if it never is.
func (c *call) attemptTimeout() <-chan time.Time {
	if !c.attemptIsLimited() {
		return nil
	}
	return c.waitTimeout()
}

// awaitDecision waits until a bid is decided. After the Wait it waits only until a majority has voted,
// because the decision of a split vote may depend on a silent node.
func (c *call) awaitDecision(bid *claim.Bid) error {
	err := c.Group.AwaitUntil(c.ctx, bid.Decided(), c.attemptTimeout())
	if err != errs.ErrWaitOver {
		return err
	}
	if err := c.Group.Await(c.ctx, bid.MajorityVoted()); err != nil {
		return err
	}
	select {
	case <-bid.Decided():
		return nil
	default:
		return errs.ErrWaitOver
	}
}

// deadline returns when the call gives up, on the Locker's clock. It is zero if the call has no time limit.
func (c *call) deadline() time.Time {
	left := c.waitLeft()
	if ctxDeadline, ok := c.ctx.Deadline(); ok {
		left = min(left, time.Until(ctxDeadline))
	}
	if left == settings.Forever {
		return time.Time{}
	}
	return c.Group.Clock.Now().Add(left)
}
