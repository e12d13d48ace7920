package acquire

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/held"
)

// lockAcrossLockers takes a set whose names belong to several Lockers, as multilock.Join makes it. size is the
// number of names in all parts.
//
// One outer call without targets does the waiting and retrying. Each of its attempts makes an inner call
// for each part.
func lockAcrossLockers(ctx context.Context, parts []*setPart, size int) ([]*held.Handle, error) {
	ctx, cancel := cancelOnAnyClose(ctx, parts)
	defer cancel()
	outer := parts[0].acquirer.newCall(ctx, parts[0].options)
	handles := make([]*held.Handle, size)
	attempt := func() error { return outer.attemptParts(parts, handles) }
	err := outer.end(outer.wait(attempt))

	isClosed := func(p *setPart) bool { return p.acquirer.Group.Closed() }
	if err != nil && slices.ContainsFunc(parts, isClosed) {
		return nil, errs.ErrClosed
	}
	return handles, err
}

// cancelOnAnyClose returns a context that also ends when the Locker of any part is closed. The call may be
// waiting for a name of another Locker at that moment.
func cancelOnAnyClose(ctx context.Context, parts []*setPart) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	for _, part := range parts {
		go func() {
			select {
			case <-part.acquirer.Group.Closing:
				cancel(errs.ErrClosed)
			case <-ctx.Done():
			}
		}()
	}
	return ctx, func() { cancel(nil) }
}

// attemptParts takes one part after the other, and stores each handle at its position in result.
//
// The call waits only for the names of the first part, while it holds nothing. The other parts must be free
// at once. Waiting for them could deadlock, because their holder may be waiting for a name of the first part.
func (c *call) attemptParts(parts []*setPart, result []*held.Handle) error {
	if c.lane == admission.LaneRetries {
		// A retry waits for admission now, while it holds nothing. Each part is then admitted by itself.
		if err := c.awaitAdmission(); err != nil {
			return err
		}
		c.Group.Admission.FinishUnused()
	}
	var taken []*held.Handle
	for i, part := range parts {
		take := c.tryPart
		if i == 0 && !part.options.IsTry() {
			take = c.waitForPart
		}
		handles, err := take(part)
		if err != nil {
			// The back-off before the next attempt follows the settings of the Locker that has refused.
			c.Acquirer = part.acquirer
			return c.abandon(taken, err)
		}
		for j, h := range handles {
			result[part.positions[j]] = h
		}
		taken = append(taken, handles...)
	}
	return c.confirmAllHeld(taken)
}

// newInnerCall makes the call for one part, with what is left of the outer call's Wait.
func (c *call) newInnerCall(part *setPart) call {
	options := part.options
	if !options.IsTry() {
		// A Wait of 0 would turn the inner call into a try.
		options.Wait = max(c.waitLeft(), time.Nanosecond)
	}
	inner := part.newCall(c.ctx, options)
	inner.attempted = c.attempted
	return inner
}

// waitForPart takes the names of the first part, and waits for them if necessary.
func (c *call) waitForPart(part *setPart) ([]*held.Handle, error) {
	inner := c.newInnerCall(part)
	handles, err := inner.lockNames()
	if inner.lastResult != nil {
		// The set has now been refused once, so the Wait limits the rounds for its other parts.
		c.attempted = true
		c.lastResult = inner.lastResult
		return handles, err
	}
	// The inner call was never refused. If it has run out of time, ErrWaitOver or the bare error of ctx makes
	// the outer call report the refusal of an earlier attempt.
	if err == errNeverAttempted {
		return nil, errs.ErrWaitOver
	}
	if errors.Is(err, errs.ErrGaveUp) {
		return nil, c.ctx.Err()
	}
	return handles, err
}

// tryPart makes one round for the names of a part.
func (c *call) tryPart(part *setPart) ([]*held.Handle, error) {
	if c.attemptIsOverdue() {
		return nil, errs.ErrWaitOver
	}
	inner := c.newInnerCall(part)
	err := inner.attemptSet()
	// end emits the events. Its result is not used, because the outer call needs the refusal itself.
	_ = inner.end(err)
	return inner.handles(), err
}
