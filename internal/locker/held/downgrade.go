package held

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/quorum"
)

// Downgrade implements redlock.Lock.Downgrade. Each node replaces the writer's value by that of a reader,
// in one step.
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
	bid = l.runDowngradeRounds(ctx, bid)
	err = l.confirmDowngrade(ctx, bid)
	if bid.WroteTokenBack {
		token := bid.Claims[0].Token()
		l.settings().Events.Emit(ctx, event.Event{Kind: event.TokenWrittenBack, ID: l.events.id, Name: l.name, Token: token})
	}
	if err != nil {
		return h.failDowngrade(ctx, bid, err)
	}
	if writer := l.completeDowngrade(bid); writer != nil {
		// The writer's value is still on the nodes that the Downgrade has not changed.
		writer.Release(nil)
	}
	return h.Err()
}

// confirmDowngrade is Confirm, except that Close does not end its waits, although it may cancel ctx. The lock cannot be
// renewed until the Downgrade is complete.
func (l *Lock) confirmDowngrade(ctx context.Context, bid *claim.Bid) error {
	group := l.table.group
	if group.Closed() {
		<-bid.Decided()
	}
	return bid.Confirm(func(decided <-chan struct{}) error {
		if err := group.Await(ctx, decided); !group.Closed() {
			return err
		}
		<-decided
		return nil
	})
}

// beginDowngrade prepares the request that makes the lock a shared one. It returns no request if a Downgrade is
// not needed or not possible.
func (l *Lock) beginDowngrade() (*claim.Bid, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.permits > 0:
		return nil, errs.Because(errs.ErrConfig, "Downgrade: a semaphore permit cannot be converted to a shared lock")
	case l.openHandles > 1:
		return nil, errs.Because(errs.ErrConfig, "Downgrade: the lock is nested: unlock its other handles first")
	case l.state == stateDowngrading:
		return nil, errs.Because(errs.ErrConfig, "Downgrade: another Downgrade is in progress")
	case l.sharedLocked():
		return nil, l.state.err()
	}
	if !l.transitionLocked(stateDowngrading) {
		return nil, l.state.err()
	}

	now := l.now()
	bid := l.claim.NewDowngradeLocked(l.downgradeTTLLocked(now), now)
	if bid == nil {
		l.transitionLocked(stateHeld)
		return nil, errs.ErrClosed
	}
	l.downgradeClaim = bid.Claims[0]
	l.loss.failedBid = bid
	return bid, nil
}

// downgradeTTLLocked returns the TTL for a round of a Downgrade that begins now. It does not shorten the validity: the
// holder may rely on the deadline that an earlier ExtendFor gave it.
func (l *Lock) downgradeTTLLocked(now time.Time) time.Duration {
	return max(l.ttl, l.validUntil.Sub(now)+l.settings().Drift(l.lastExtensionTTL))
}

// runDowngradeRounds sends the request of a Downgrade, and returns the bid of its last round. The lock is not renewed
// meanwhile, so the rounds end with its validity.
func (l *Lock) runDowngradeRounds(ctx context.Context, bid *claim.Bid) *claim.Bid {
	for attempt := 1; ; attempt++ {
		bid.SendDowngrade()
		select {
		case <-bid.Decided():
		case <-ctx.Done():
		case <-l.Ended():
		}
		if !l.mayWaitForSlotMove(bid) {
			return bid
		}
		select {
		case <-time.After(l.extendBackoff(attempt)):
		case <-ctx.Done():
		case <-l.Ended():
		}
		if ctx.Err() != nil {
			return bid
		}
		next := l.nextDowngradeRound(bid)
		if next == nil {
			return bid
		}
		bid = next
	}
}

// mayWaitForSlotMove reports whether a round has failed only because the old master of a moving hash slot cannot create
// the set of readers. Waiting would not help a voter with the guard, which is in quarantine after a move.
func (l *Lock) mayWaitForSlotMove(bid *claim.Bid) bool {
	if l.settings().RestartGuard || l.settings().Fencing {
		return false
	}
	return bid.Tally().MajoritySlotMoving()
}

// nextDowngradeRound returns nil if the lock has ended or expired.
func (l *Lock) nextDowngradeRound(failed *claim.Bid) *claim.Bid {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state != stateDowngrading || l.expiredLocked() {
		return nil
	}
	now := l.now()
	l.loss.failedBid = failed.NextDowngradeRoundLocked(l.downgradeTTLLocked(now), now)
	return l.loss.failedBid
}

// completeDowngrade makes the lock a shared one, after a majority has agreed. It returns the lock's previous,
// exclusive claim, which the caller must release. It returns nil if the lock has ended in the meantime.
func (l *Lock) completeDowngrade(bid *claim.Bid) (writer *claim.Claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.transitionLocked(stateHeld) {
		return nil
	}
	writer = l.claim
	l.claim = l.downgradeClaim
	l.claim.BecomeLockLocked()
	l.table.changeValue(l, writer.Value(), l.claim.Value())
	l.downgradeClaim = nil
	l.loss.failedBid = nil
	l.validUntil = bid.ValidUntil()
	l.totalSuspensionAtGrant = bid.SuspendedAtStart
	l.scheduleExpiryAndRenewalLocked(bid.Start, l.now())
	return writer
}

// failDowngrade ends the lock as lost after a Downgrade has failed with confirmErr. It returns the error for the
// user. Nothing is rolled back. As with any lost lock, the old and the new value stay on the nodes until the
// validity is over.
func (h *Handle) failDowngrade(ctx context.Context, bid *claim.Bid, confirmErr error) error {
	l := h.lock
	if ended := l.endWithoutReleasingKeys(stateLost, downgradeLossCause(ctx, bid)); !ended {
		return h.Err()
	}
	l.emitLossAndReleaseIfExpired()
	refusal := claim.AsRefusal(confirmErr)
	switch {
	case refusal == nil || ctx.Err() != nil:
		return errs.Detail(errs.ErrLost, errors.New("Downgrade"), errs.GaveUp(ctx, nil))
	case refusal.Tally.Outcome == quorum.Held:
		// The refusal's own error is ErrHeld, which would mislead. The nodes no longer have this lock, but that
		// does not mean that somebody else holds the name.
		return h.Reason()
	}
	return errs.Detail(errs.ErrLost, errors.New("Downgrade"), refusal.Err)
}

// downgradeLossCause returns why a failed Downgrade has lost the lock. It returns nil if the replies of the nodes
// explain the loss. The result never wraps the error of ctx, so that a loss is not mistaken for a cancelled
// request.
func downgradeLossCause(ctx context.Context, bid *claim.Bid) error {
	outcome := bid.Outcome()
	switch {
	case outcome == quorum.Held || outcome == quorum.NoQuorum:
		return nil
	case ctx.Err() != nil:
		return errors.New("Downgrade was abandoned before a quorum confirmed it")
	}
	return errors.New("Downgrade was not confirmed by a quorum in time")
}
