package held

import (
	"context"
	"errors"

	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/event"
	"github.com/quorumlock/redlock/quorum"
)

// Downgrade implements redlock.Lock.Downgrade. In one round, the nodes replace the writer's value by that
// of a reader.
func (h *Handle) Downgrade(ctx context.Context) error {
	if err := h.Err(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return errs.GaveUp(ctx, nil)
	}
	l := h.lock
	bid, err := l.beginDowngrade()
	if bid == nil {
		return err
	}
	bid.SendDowngrade()
	select {
	case <-bid.Decided():
	case <-ctx.Done():
	case <-l.ctx.Done():
	}
	err = bid.Confirm(ctx, nil, func(_ int, token uint64) {
		l.settings().Events.Emit(ctx, event.Event{Kind: event.TokenWrittenBack, ID: l.eventID, Name: l.name, Token: token})
	})
	if err == errs.ErrClosed {
		// Close is about to end the lock.
		<-l.ctx.Done()
		return h.Err()
	}
	if err != nil {
		return h.failDowngrade(ctx, bid, err)
	}
	if writer := l.completeDowngrade(bid); writer != nil {
		// The nodes that have not replaced the writer's value still have it.
		writer.Release(nil)
	}
	return h.Err()
}

// beginDowngrade makes the bid of a Downgrade. The bid is nil if a Downgrade is not needed or not possible.
func (l *Lock) beginDowngrade() (*claim.Bid, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.permits > 0:
		return nil, errs.Because(errs.ErrConfig, "Downgrade: this is a permit, which cannot be shared")
	case l.openHandles > 1:
		return nil, errs.Because(errs.ErrConfig, "Downgrade: the lock is nested: unlock its other handles first")
	case l.state == stateDowngrading:
		return nil, errs.Because(errs.ErrConfig, "Downgrade: another one is under way")
	case l.sharedLocked():
		return nil, l.state.err()
	}
	if !l.transitionLocked(stateDowngrading) {
		return nil, l.state.err()
	}

	now := l.now()
	ttl := l.ttl
	if l.isLease {
		// The MaxTTL may have been lowered since the acquisition. Nodes go on accepting the old TTL only while
		// it is being renewed, and a Lease is not renewed.
		ttl = min(ttl, l.table.group.MaxTTL())
	}
	// The validity must not shrink, because the holder may rely on the Until of an ExtendFor.
	ttl = max(ttl, l.validUntil.Sub(now)+l.settings().Drift(l.extendedBy))
	bid := l.claim.NewDowngradeLocked(ttl, now)
	if bid == nil {
		return nil, errs.ErrClosed
	}
	l.downgradeClaim = bid.Claims[0]
	l.failedBid = bid
	return bid, nil
}

// completeDowngrade makes the lock a shared one after its bid has won, and returns the writer's claim that
// it had before. It returns nil if the lock has ended in the meantime.
func (l *Lock) completeDowngrade(bid *claim.Bid) (writer *claim.Claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.transitionLocked(stateHeld) {
		return nil
	}
	writer = l.claim
	l.claim = l.downgradeClaim
	l.claim.BecomeLockLocked()
	l.downgradeClaim = nil
	l.failedBid = nil
	l.validUntil = bid.ValidUntil()
	l.suspendedAtGrant = bid.SuspendedAtStart
	l.scheduleLocked(bid.Start)
	return writer
}

// failDowngrade ends the lock as lost after its bid has failed with confirmErr, and returns the error for the
// user. Nothing is rolled back: both values stay until the validity is over, as the keys of any lost lock do.
func (h *Handle) failDowngrade(ctx context.Context, bid *claim.Bid, confirmErr error) error {
	l := h.lock
	if ended := l.end(stateLost, downgradeLossCause(ctx, bid)); !ended {
		return h.Err()
	}
	l.processLoss()
	refusal := claim.AsRefusal(confirmErr)
	switch {
	case refusal == nil || ctx.Err() != nil:
		return errs.Detail(errs.ErrLost, errors.New("Downgrade"), errs.GaveUp(ctx, nil))
	case refusal.Tally.Outcome == quorum.Held:
		// The refusal says ErrHeld, which would mislead: the nodes lack this lock, but the name may well be free.
		return h.Reason()
	}
	return errs.Detail(errs.ErrLost, errors.New("Downgrade"), refusal.Err)
}

// downgradeLossCause returns why a failed Downgrade has lost the lock, or nil if its replies explain the loss.
// The cause does not match the error of ctx, because a loss must not pass for a cancelled request.
func downgradeLossCause(ctx context.Context, bid *claim.Bid) error {
	outcome := bid.Outcome()
	switch {
	case outcome == quorum.Held || outcome == quorum.NoQuorum:
		return nil
	case ctx.Err() != nil:
		return errors.New("its Downgrade was given up before a majority had agreed")
	}
	return errors.New("no majority confirmed its Downgrade in time")
}
