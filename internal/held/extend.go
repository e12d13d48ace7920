package held

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/quorum"
)

// ownTTL is the TTL argument that extends a lock by the TTL with which it was acquired.
const ownTTL time.Duration = 0

// Extend implements redlock.Lock.Extend.
func (h *Handle) Extend(ctx context.Context) error { return h.extend(ctx, ownTTL) }

// ExtendFor implements redlock.Lock.ExtendFor.
func (h *Handle) ExtendFor(ctx context.Context, d time.Duration) error {
	if h.isZero() {
		return errs.ErrNotHeld
	}
	if faults := h.lock.settings().CheckLockTTL("ExtendFor", d); faults != nil {
		return errs.Config(faults)
	}
	return h.extend(ctx, d)
}

// extend repeats an extension by ttl until it is won, the lock ends, ctx ends, or the nodes fail permanently.
func (h *Handle) extend(ctx context.Context, ttl time.Duration) error {
	if err := h.Err(); err != nil {
		return err
	}
	l := h.lock
	var lastResult error
	for attempt := 1; ctx.Err() == nil; attempt++ {
		l.mu.Lock()
		bid := l.newExtensionLocked(ttl)
		l.mu.Unlock()
		bid.SendExtension()
		select {
		case <-bid.Decided():
		case <-ctx.Done():
			return errs.GaveUp(ctx, lastResult)
		case <-l.ctx.Done():
			return h.Err()
		}
		if conclusive := l.applyExtension(ctx, bid); conclusive {
			return h.Err()
		}
		t := bid.Tally()
		if t.FailedPermanently() {
			return t.NoQuorumError()
		}
		// Only these two outcomes are failures. Any other means that the round was ignored because of a Downgrade.
		if t.Outcome == quorum.NoQuorum || t.Outcome == quorum.Late {
			lastResult = t.RoundError()
		}
		select {
		case <-time.After(l.settings().Backoff(attempt)):
		case <-ctx.Done():
		case <-l.ctx.Done():
			return h.Err()
		}
	}
	return errs.GaveUp(ctx, lastResult)
}

// newExtensionLocked makes the bid that extends the lock by ttl from now. The bid sets the value again on nodes
// that lack it, but only while the lock is valid and the restart guard is on. Otherwise such a repair could
// give the lock two holders.
func (l *Lock) newExtensionLocked(ttl time.Duration) *claim.Bid {
	repair := l.settings().RestartGuard && !l.state.ended() && !l.expiredLocked()
	return l.claim.NewExtensionLocked(l.ttl, ttl, repair)
}

// applyExtension applies the outcome of a decided extension or renewal. It returns true if the bid has
// extended the lock or shown that it is lost, and false if the nodes should be asked again.
func (l *Lock) applyExtension(ctx context.Context, bid *claim.Bid) (conclusive bool) {
	l.mu.Lock()
	isRenewal := l.renewal == bid
	if isRenewal {
		l.renewal = nil
	}
	if l.downgradeClaim != nil || l.claim != bid.Claims[0] {
		// A Downgrade has begun since the bid was made, so the next bid must ask for the new value.
		l.mu.Unlock()
		return false
	}
	ended := l.state.ended()
	previousFailed := l.failedBid != nil
	outcome := l.recordExtensionLocked(bid)
	l.mu.Unlock()

	if !ended {
		l.emitRenewal(ctx, bid, previousFailed)
	}
	switch {
	case outcome == quorum.Held && isRenewal:
		// This goroutine delivers the replies of a node, so it must not emit LockLost itself. An observer
		// that called Unlock would wait for those replies for ever.
		l.Lose(nil)
	case outcome == quorum.Held:
		l.finish(stateLost)
	}
	return outcome == quorum.Won || outcome == quorum.Held
}

// recordExtensionLocked moves the lock's validity if the bid has won in time, and returns its outcome. A lock
// that has expired stays lost, even if a round that began in time finds it on the nodes.
func (l *Lock) recordExtensionLocked(bid *claim.Bid) quorum.Outcome {
	outcome := bid.OutcomeLocked()
	if outcome == quorum.Won && !bid.WithinQuarantine(l.now()) {
		outcome = quorum.Late
	}
	if outcome != quorum.Won {
		// An ExtendFor that fails for being above the MaxTTL says nothing about the health of the lock.
		askedTooMuch := bid.Request.TTL > l.ttl && bid.TTLErrorLocked() != nil
		if !askedTooMuch {
			l.failedBid = bid
		}
		return outcome
	}
	l.failedBid = nil
	if l.state.ended() || l.expiredLocked() {
		return outcome
	}
	if bid.ValidUntil().After(l.validUntil) {
		l.validUntil = bid.ValidUntil()
		l.suspendedAtGrant = bid.SuspendedAtStart
		l.extendedBy = bid.Request.TTL
	}
	l.scheduleLocked(bid.Start)
	return outcome
}
