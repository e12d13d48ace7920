package acquire

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/quorum"
)

// This file enforces the option Wait, which limits how long a call waits. While a majority of the nodes
// answers, a call overruns that limit by at most one round trip. The first attempt is never cut short, so that
// even the shortest Wait gets a lock that is free.

// waitLeft returns how much longer the option Wait lets the call wait, or settings.Forever without that option.
func (c *call) waitLeft() time.Duration {
	if !c.options.WaitGiven {
		return settings.Forever
	}
	return c.options.Wait - time.Since(c.began)
}

// contextLeft returns the time until the deadline of the call's context, or settings.Forever if it has none.
func (c *call) contextLeft() time.Duration {
	if deadline, ok := c.ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return settings.Forever
}

// timeLeft returns the time until the call gives up, for whichever reason. The call plans with it. Its timers use
// waitLeft instead, because one that fired together with the context could hide the context's error.
func (c *call) timeLeft() time.Duration { return min(c.waitLeft(), c.contextLeft()) }

// waitIsOver reports whether the time limit set by the option Wait has passed.
func (c *call) waitIsOver() bool { return c.waitLeft() <= 0 }

// waitTimeout returns a channel that fires when the time of the option Wait is over. The channel is nil without
// that option. It is also nil for a call such as TryLock, whose only attempt is never cut short.
func (c *call) waitTimeout() <-chan time.Time {
	if !c.options.WaitGiven || c.options.IsTry() {
		return nil
	}
	return time.After(c.waitLeft())
}

// stallTimeoutLeft returns how long the option Wait lets a request wait for a silent node beyond the node timeout (R7).
// A call such as TryLock does not wait for a holder, but it does wait for the nodes' answer.
func (c *call) stallTimeoutLeft() time.Duration {
	switch {
	case !c.options.IsTry():
		return c.waitLeft()
	case c.options.SilentNodeWait > 0:
		return min(c.options.SilentNodeWait-time.Since(c.began), c.timeToTakeLock())
	}
	return c.timeToTakeLock()
}

// rollBackTimeout returns a channel that fires when the option Wait ends the wait for a rollback, or nil. A
// non-blocking call gives an unresponsive node one node timeout for its vote, and another for the release.
func (c *call) rollBackTimeout() <-chan time.Time {
	if c.options.SilentNodeWait > 0 {
		return time.After(max(c.stallTimeoutLeft(), 2*c.settings().NodeTimeout))
	}
	return c.waitTimeout()
}

// attemptHasTimeLimit reports whether the option Wait may cut the current attempt short. It never cuts the first.
func (c *call) attemptHasTimeLimit() bool {
	return c.firstAttemptDone && c.options.WaitGiven && !c.options.IsTry()
}

// attemptIsOverdue reports whether the current attempt is out of time, and so must send no further request.
func (c *call) attemptIsOverdue() bool { return c.attemptHasTimeLimit() && c.waitIsOver() }

// attemptTimeout returns a channel that fires when the current attempt is out of time, or nil if it has no limit.
func (c *call) attemptTimeout() <-chan time.Time {
	if !c.attemptHasTimeLimit() {
		return nil
	}
	return c.waitTimeout()
}

// awaitDecision waits until the nodes' votes show whether bid, a request for locks, has won or lost. Once the
// option Wait has run out, it waits only until a majority has voted. Otherwise a split vote could keep the call
// waiting for a silent node.
func (c *call) awaitDecision(bid *claim.Bid) error {
	if c.isGuessing || c.isFairAndAboutToQueue() {
		return c.awaitDecisionBriefly(bid)
	}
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

// awaitDecisionBriefly is awaitDecision for a call that has a better next step than waiting for a silent node: it can pick
// another slot, or must take its place in the queue. A split vote is lost once it has taken twice as long as a majority.
func (c *call) awaitDecisionBriefly(bid *claim.Bid) error {
	if err := c.Group.Await(c.ctx, bid.MajorityVoted()); err != nil || bid.Outcome() == quorum.Won {
		return err
	}
	if err := c.Group.AwaitUntil(c.ctx, bid.Decided(), time.After(c.Group.Clock.Now().Sub(bid.Start))); err != errs.ErrWaitOver {
		return err
	}
	t := bid.Tally()
	t.Outcome = quorum.Held
	return claim.Refuse(t, bid.Explain(t))
}

// deadline returns when the call gives up, on the Locker's clock. It is zero if the call has no time limit.
func (c *call) deadline() time.Time {
	left := c.timeLeft()
	if left == settings.Forever {
		return time.Time{}
	}
	return c.Group.Clock.Now().Add(left)
}
