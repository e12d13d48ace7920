package acquire

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
)

// refusalsBeforeMovingOn is how often later parts must refuse a set before it waits for one of them. With fewer, sets
// move for holders that are about to release, and then get in the way of those that have stayed.
const refusalsBeforeMovingOn = 4

// lockAcrossLockers locks a set of names that belong to several Lockers (see multilock.Join). Each part has the
// names of one Locker, and names is the complete list.
//
// An outer call, which locks nothing itself, does the waiting and retrying. Each of its attempts makes one
// inner call per part.
func lockAcrossLockers(ctx context.Context, parts []*setPart, names []string) ([]*held.Handle, error) {
	ctx, cancel := cancelOnAnyClose(ctx, parts)
	defer cancel()
	outer := parts[0].acquirer.newCall(ctx, parts[0].options)
	handles := make([]*held.Handle, len(names))
	order := partOrder{sorted: parts}
	attempt := func() error { return outer.attemptParts(&order, handles) }
	err := outer.emitEndAndConvertError(outer.wait(attempt))

	isClosed := func(p *setPart) bool { return p.acquirer.Group.Closed() }
	if err != nil && slices.ContainsFunc(parts, isClosed) {
		return nil, errs.ErrClosed
	}
	if err != nil && order.blocking != nil {
		return nil, withNames(err, order.blocking.names)
	}
	if err != nil {
		return nil, withNames(err, names)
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

// partOrder decides which of its parts a set waits for.
//
// A set that always waited for the first part would take those names again and again while a later one is held. So it
// moves to the part that refuses it. But sets that wait for different parts get their handoffs at the same time, and
// refuse each other. If all of them moved at once, they would swap places forever. A set therefore moves to an earlier
// part immediately, but to a later part only after several refusals, which gathers competing sets in one queue.
type partOrder struct {
	sorted []*setPart

	// awaited is the index in sorted of the part that the set waits for.
	awaited int

	// refusals counts the failed attempts since the set last moved.
	refusals int

	// blocking is the part that has caused the set's last failure, or nil if no single part has.
	blocking *setPart
}

// next returns the parts in the order of the next attempt, which begins with the awaited one.
func (o *partOrder) next() []*setPart {
	earlier := o.sorted[:o.awaited]
	later := o.sorted[o.awaited+1:]
	return slices.Concat([]*setPart{o.sorted[o.awaited]}, earlier, later)
}

// recordRefusal records that an attempt has failed at part, and may make that the awaited one.
func (o *partOrder) recordRefusal(part *setPart) {
	// Non-blocking calls can break ties only if they all use the same order.
	if part.options.IsTry() {
		return
	}
	o.refusals++
	index := slices.Index(o.sorted, part)
	if index < o.awaited || o.refusals >= refusalsBeforeMovingOn {
		o.awaited = index
		o.refusals = 0
	}
}

// attemptParts locks the names of one Locker after the other. It stores each handle in result, at the index
// that its name has in the set.
//
// The call waits only for the part that it takes first, while it holds nothing. The other parts must be free
// at once. Waiting for them could deadlock, because their holder may be waiting for a name that the call has taken.
func (c *call) attemptParts(order *partOrder, result []*held.Handle) error {
	if c.admissionLane == admission.LaneRetries {
		// A retry waits for admission control here, while it holds no lock. It passes the admission on unused,
		// because each part asks for its own.
		if err := c.awaitAdmission(admission.OrdinaryCost); err != nil {
			return err
		}
		c.Group.Admission.FinishUnused(admission.OrdinaryCost)
	}
	var taken []*held.Handle
	for i, part := range order.next() {
		if c.attemptIsOverdue() {
			return c.releaseAfterFailure(taken, errs.ErrWaitOver)
		}
		take := c.tryPart
		if i == 0 && !part.options.IsTry() {
			take = c.waitForPart
		}
		handles, err := take(part)
		if err != nil {
			// Switch to the Locker that refused, so that its settings decide the pause before the next attempt.
			c.Acquirer = part.acquirer
			order.recordRefusal(part)
			// After a bare timeout or cancellation, the call reports the failure of the previous attempt.
			if err != errs.ErrWaitOver && err != c.ctx.Err() {
				order.blocking = part
			}
			return c.releaseAfterFailure(taken, err)
		}
		for j, h := range handles {
			result[part.indexesInSet[j]] = h
		}
		taken = append(taken, handles...)
	}
	order.blocking = nil
	return c.confirmAllHeldOrRelease(taken)
}

// newCallForPart makes the call that locks one Locker's share of the set. It may wait only for as long as c still may.
func (c *call) newCallForPart(part *setPart) call {
	options := part.options
	if !options.IsTry() {
		// The minimum is 1 ns, because a Wait of 0 would make the inner call behave like TryLock.
		options.Wait = max(c.waitLeft(), time.Nanosecond)
	}
	if options.SilentNodeWait > 0 {
		// Here 0 would mean no limit.
		options.SilentNodeWait = max(options.SilentNodeWait-time.Since(c.began), time.Nanosecond)
	}
	inner := part.newCall(c.ctx, options)
	inner.firstAttemptDone = c.firstAttemptDone
	if options.IsTry() {
		// With a timeToTakeLock of its own, the inner call could repeat another host's run.
		inner.beganOnLockerClock = c.beganOnLockerClock
		inner.sawQuarantineAt = c.sawQuarantineAt
		inner.options.DeferredMinHold = c.options.DeferredMinHold
	}
	return inner
}

// waitForPart locks the names that belong to one Locker, and waits for them if necessary.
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

// tryPart asks the nodes for the names that belong to one Locker, without waiting for a holder. A non-blocking call
// breaks ties here, while it holds the earlier parts. A call that may wait asks once, because it will retry the whole
// set.
func (c *call) tryPart(part *setPart) ([]*held.Handle, error) {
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
