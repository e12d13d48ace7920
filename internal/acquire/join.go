package acquire

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/held"
)

// lockAcrossLockers locks a set of names that belong to several Lockers (see multilock.Join). Each part has the
// names of one Locker. size is the total number of names.
//
// An outer call, which locks nothing itself, does the waiting and retrying. Each of its attempts makes one
// inner call per part.
func lockAcrossLockers(ctx context.Context, parts []*setPart, size int) ([]*held.Handle, error) {
	ctx, cancel := cancelOnAnyClose(ctx, parts)
	defer cancel()
	outer := parts[0].acquirer.newCall(ctx, parts[0].options)
	handles := make([]*held.Handle, size)
	attempt := func() error { return outer.attemptParts(parts, handles) }
	err := outer.emitEndAndConvertError(outer.wait(attempt))

	isClosed := func(p *setPart) bool { return p.acquirer.Group.Closed() }
	if err != nil && slices.ContainsFunc(parts, isClosed) {
		return nil, errs.ErrClosed
	}
	if err != nil {
		return nil, err
	}
	return outer.applyMinHold(handles), nil
}

// cancelOnAnyClose returns a child of ctx that ends when any of the parts' Lockers is closed. Without it, a
// call that waits on one Locker would not notice that another has been closed.
func cancelOnAnyClose(ctx context.Context, parts []*setPart) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watchers sync.WaitGroup
	for _, part := range parts {
		watchers.Go(func() {
			select {
			case <-part.acquirer.Group.Closing:
				cancel(errs.ErrClosed)
			case <-ctx.Done():
			}
		})
	}
	return ctx, func() {
		cancel(nil)
		watchers.Wait() // A watcher's cancel reads the caller's context, which must not happen after the call.
	}
}

// attemptParts locks the names of one Locker after the other. It stores each handle in result, at the index
// that its name has in the set.
//
// The call waits only for the names of the first part, while it holds nothing. The other parts must be free
// at once. Waiting for them could deadlock, because their holder may be waiting for a name of the first part.
func (c *call) attemptParts(parts []*setPart, result []*held.Handle) error {
	if c.admissionLane == admission.LaneRetries {
		// A retry waits for admission control here, while it holds no lock. It passes the admission on unused,
		// because each part asks for its own.
		if err := c.awaitAdmission(admission.OrdinaryCost); err != nil {
			return err
		}
		c.Group.Admission.FinishUnused(admission.OrdinaryCost)
	}
	var taken []*held.Handle
	for i, part := range parts {
		take := c.tryPart
		if i == 0 && !part.options.IsTry() {
			take = c.waitForPart
		}
		handles, err := take(part)
		if err != nil {
			// Switch to the Locker that refused, so that its settings decide the pause before the next attempt.
			c.Acquirer = part.acquirer
			return c.releaseAfterFailure(taken, err)
		}
		for j, h := range handles {
			result[part.indexesInSet[j]] = h
		}
		taken = append(taken, handles...)
	}
	return c.confirmAllHeldOrRelease(taken)
}

// newCallForPart makes the call that locks one Locker's share of the set. It may wait only for as long as c still may.
func (c *call) newCallForPart(part *setPart) call {
	options := part.options
	if !options.IsTry() {
		// The minimum is 1 ns, because a Wait of 0 would make the inner call behave like TryLock.
		options.Wait = max(c.waitLeft(), time.Nanosecond)
	}
	inner := part.newCall(c.ctx, options)
	inner.firstAttemptDone = c.firstAttemptDone
	return inner
}

// waitForPart locks the names of the set's first Locker, and waits for them if necessary.
func (c *call) waitForPart(part *setPart) ([]*held.Handle, error) {
	inner := c.newCallForPart(part)
	handles, err := inner.acquireAllNames()
	if inner.lastFailure != nil {
		// A refusal counts as the set's first attempt. From here on, the option Wait may cut attempts short.
		c.firstAttemptDone = true
		c.lastFailure = inner.lastFailure
		return handles, err
	}
	// The inner call was never refused, so a timeout of it has no reason to show. Returning plain ErrWaitOver
	// or ctx.Err() makes the outer call report why its previous attempt failed.
	if err == errNeverAttempted {
		return nil, errs.ErrWaitOver
	}
	if errors.Is(err, errs.ErrGaveUp) {
		return nil, c.ctx.Err()
	}
	return handles, err
}

// tryPart asks the nodes for the names that belong to one Locker, without waiting for a holder. A try breaks a tie
// here, while it keeps the earlier parts. A call that may wait asks once, because it will retry the whole set.
func (c *call) tryPart(part *setPart) ([]*held.Handle, error) {
	if c.attemptIsOverdue() {
		return nil, errs.ErrWaitOver
	}
	inner := c.newCallForPart(part)
	inner.late = c.late
	var err error
	if part.options.IsTry() {
		err = inner.try(inner.attemptSet)
	} else {
		err = inner.attemptSet()
	}
	c.late = inner.late
	// emitEndAndConvertError is called only for its events. The outer call needs the original err, which it would
	// unwrap.
	_ = inner.emitEndAndConvertError(err)
	return inner.handles(), err
}
