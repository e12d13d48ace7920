package redlock

import (
	"context"
	"time"
)

// A call with Wait ends one round trip after that time at the latest, while a majority answers.
// Only its first attempt may run to its decision, so that even the shortest Wait gets a free lock.

// left is the rest of the Wait.
func (c *call) left() time.Duration {
	if !c.lc.waits {
		return never
	}
	return c.lc.wait - time.Since(c.began)
}

// over fires when the Wait is over. It is nil for a call without a limit, and for a try, whose only
// attempt runs to its end.
func (c *call) over() <-chan time.Time {
	if !c.lc.waits || c.lc.once() {
		return nil
	}
	return time.After(c.left())
}

// limited reports whether the Wait may cut the present attempt short.
func (c *call) limited() bool { return c.attempted && c.lc.waits && !c.lc.once() }

// overdue reports whether the present attempt must not begin another round trip.
func (c *call) overdue() bool { return c.limited() && c.left() <= 0 }

// attemptOver fires when the present attempt is overdue.
func (c *call) attemptOver() <-chan time.Time {
	if !c.limited() {
		return nil
	}
	return c.over()
}

// awaitDecision waits until a question is decided. After the Wait it only waits for the votes of a
// majority: if those are split, the decision may hang on a silent node.
func (c *call) awaitDecision(q *question) error {
	err := c.await(q.decided, c.attemptOver())
	if err != errWaited {
		return err
	}
	if err := await(c.ctx, c.l, q.quorate); err != nil {
		return err
	}
	select {
	case <-q.decided:
		return nil
	default:
		return errWaited
	}
}

// await waits for an event, but not beyond the Wait (errWaited), ctx or Close.
func (c *call) await(event <-chan struct{}, over <-chan time.Time) error {
	return awaitUntil(c.ctx, c.l, event, over)
}

func awaitUntil(ctx context.Context, l *Locker, event <-chan struct{}, over <-chan time.Time) error {
	if over == nil {
		return await(ctx, l, event)
	}
	select {
	case <-event: // checked first: if that is so when the Wait is over, there is still one round
		return nil
	default:
	}
	select {
	case <-event:
		return nil
	case <-over:
		return errWaited
	case <-ctx.Done():
		return ctx.Err()
	case <-l.closing:
		return ErrClosed
	}
}

// deadline is when the call gives up, on the Locker's clock. It is zero if that is not known.
func (c *call) deadline() time.Time {
	left := c.left()
	if end, has := c.ctx.Deadline(); has {
		left = min(left, time.Until(end))
	}
	if left == never {
		return time.Time{}
	}
	return c.l.clock.now().Add(left)
}
