package held

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/quorum"
)

// useAcquisitionTTL is the TTL argument that extends a lock by the TTL with which it was acquired.
const useAcquisitionTTL time.Duration = 0

// retryPolicy says what an extension does after a round in which too few nodes have answered in time.
type retryPolicy uint8

const (
	retryWhileHeld retryPolicy = iota
	failAfterOneRound
)

// Extend implements redlock.Lock.Extend.
func (h *Handle) Extend(ctx context.Context) error {
	return h.extend(ctx, useAcquisitionTTL, retryWhileHeld)
}

// ExtendFor implements redlock.Lock.ExtendFor.
func (h *Handle) ExtendFor(ctx context.Context, d time.Duration) error {
	if h.isZero() {
		return errs.ErrNotHeld
	}
	if faults := h.lock.settings().CheckLockTTL("ExtendFor", d); faults != nil {
		return errs.Config(faults)
	}
	return h.extend(ctx, d, retryWhileHeld)
}

// extend extends the lock by ttl. As far as policy allows, it tries again until a majority confirms, the lock ends,
// ctx ends, or the nodes fail permanently.
func (h *Handle) extend(ctx context.Context, ttl time.Duration, policy retryPolicy) error {
	if err := h.errIfEnded(); err != nil {
		return err
	}
	l := h.lock
	unregister := l.registerWaitingCall(ttl)
	defer unregister()
	var lastResult error
	lateRounds := 0
	for attempt := 1; ctx.Err() == nil; attempt++ {
		l.mu.Lock()
		bid := l.newExtensionLocked(ttl, l.now())
		// If the call comes late, its request must fail while there is still time for a new connection (R7).
		bid.LimitStallTimeout(l.validUntil.Sub(bid.Start) / 2)
		l.backUpLongExtensionLocked(bid.Start)
		l.mu.Unlock()
		bid.SendExtension()
		select {
		case <-bid.Decided():
		case <-ctx.Done():
			return errs.GaveUp(ctx, lastResult)
		case <-l.Ended():
			return h.errIfEnded()
		}
		if conclusive := l.applyExtension(ctx, bid); conclusive {
			return h.Err()
		}
		t := bid.Tally()
		if t.FailedPermanently() {
			return t.NoQuorumError()
		}
		// Only these two outcomes are failures. With any other, a concurrent Downgrade has made the result
		// obsolete.
		if t.Outcome == quorum.NoQuorum || t.Outcome == quorum.Late {
			lastResult = t.RoundError()
		}
		// The nodes may always be too slow for a brief extension, while the lock's own renewals keep it forever.
		if t.Outcome == quorum.Late && l.settings().IsBrief(bid.Request.TTL) {
			lateRounds++
		}
		if lastResult != nil && policy == failAfterOneRound || lateRounds == settings.MaxLateRounds {
			return lastResult
		}
		select {
		case <-time.After(l.extendBackoff(attempt)):
		case <-ctx.Done():
		case <-l.Ended():
			return h.errIfEnded()
		}
	}
	return errs.GaveUp(ctx, lastResult)
}

// extendBackoff returns the pause after a failed attempt of Extend. It shrinks with the validity, so that the lock does
// not expire in a pause while the nodes are back.
func (l *Lock) extendBackoff(attempt int) time.Duration {
	l.mu.Lock()
	left := l.validUntil.Sub(l.now())
	l.mu.Unlock()
	return min(l.settings().Backoff(attempt), max(left/4, time.Millisecond))
}

// newExtensionLocked prepares the request that extends the lock by ttl from now.
func (l *Lock) newExtensionLocked(ttl time.Duration, now time.Time) *claim.Bid {
	bid := l.claim.NewExtensionLocked(l.ttl, ttl, l.mayRepairLocked(now), now)
	l.requestedUntil = later(l.requestedUntil, bid.ValidUntil())
	l.watchRepairsLocked(bid)
	return l.excuseDataLossLocked(bid)
}

// excuseDataLossLocked keeps the refusals of emptied nodes from ending a long lock, and returns bid. Such a node gets
// a copy of the lock from the others (R19).
func (l *Lock) excuseDataLossLocked(bid *claim.Bid) *claim.Bid {
	if l.claim.MayBeListedLocked() {
		bid.ExcuseDataLoss()
	}
	return bid
}

// mayRepairLocked reports whether an extension may set the lock's value again on nodes that lack it. That is allowed
// only while the lock is valid and the restart guard is on. Otherwise it could give the lock two holders.
//
// During a Downgrade, the lock's own new value would block the repair, and the node would then refuse new callers (R12).
func (l *Lock) mayRepairLocked(now time.Time) bool {
	return l.settings().RestartGuard && l.state == stateHeld && now.Before(l.validUntil)
}

// applyExtension updates the lock with the outcome of an extension or renewal. It returns true if the lock is
// extended or is known to be lost. It returns false if the nodes should be asked again.
func (l *Lock) applyExtension(ctx context.Context, bid *claim.Bid) (conclusive bool) {
	metNewHolder := bid.RepairMetNewHolder()
	l.mu.Lock()
	isRenewal := l.renewal.inFlight == bid || l.short.inFlight == bid
	if l.renewal.inFlight == bid {
		l.renewal.inFlight = nil
	}
	if l.downgradeClaim != nil || l.claim != bid.Claims[0] {
		// A Downgrade has begun since this request was made. The next request must extend the Downgrade's new
		// value.
		l.mu.Unlock()
		return false
	}
	ended := l.state.ended()
	previousFailed := l.loss.failedBid != nil
	outcome := l.recordExtensionLocked(bid)
	if metNewHolder {
		outcome = quorum.Held
	}
	if outcome == quorum.Held {
		l.isManagedByValue = false // No other Locker can extend a value that the nodes have lost.
	}
	isAboutToExpire := outcome == quorum.NoQuorum && !ended && l.isAboutToExpireLocked()
	l.mu.Unlock()

	if !ended {
		l.emitRenewal(ctx, bid, previousFailed)
	}
	switch {
	case outcome == quorum.Held && isRenewal:
		// Lose leaves the LockLost event to another goroutine. This goroutine delivers a node's replies, so an
		// observer that called Unlock from here would wait for those replies forever.
		l.Lose(nil)
	case outcome == quorum.Held:
		l.loseAndEmit()
	case isAboutToExpire:
		l.table.group.ReconnectNow()
	}
	return outcome == quorum.Won || outcome == quorum.Held
}

// isAboutToExpireLocked reports whether the validity that is left suffices only for about one new connection and one
// more extension. That allows for a slow dial, as through a proxy or after a look-up of the name.
//
// A brief lock never has more time than that, and would end the connection of all other locks at every stall.
func (l *Lock) isAboutToExpireLocked() bool {
	if l.settings().IsBrief(max(l.ttl, l.lastExtensionTTL)) {
		return false
	}
	return l.validUntil.Sub(l.now()) <= max(2*time.Second, 8*l.settings().NodeTimeout)
}

// recordExtensionLocked returns the outcome of an extension, and prolongs the lock's validity if a majority has
// confirmed in time. A lock that has expired stays lost, even if the nodes still had it.
func (l *Lock) recordExtensionLocked(bid *claim.Bid) quorum.Outcome {
	now := l.now()
	outcome := bid.OutcomeLocked()
	if outcome == quorum.Won && !bid.WithinQuarantine(now) {
		outcome = quorum.Late
	}
	if outcome != quorum.Won {
		l.loss.failedBid = bid
		l.scheduleShortRenewalLocked(now)
		return outcome
	}
	isShortRenewal := l.short.inFlight == bid
	if !isShortRenewal {
		l.loss.failedBid = nil
	}
	if bid.Request.Check {
		// Another extension may be shorter than the validity, and then says nothing about the rest.
		l.renewal.confirmCheckLocked()
	}
	if l.state.ended() || !now.Before(l.validUntil) {
		return outcome
	}
	if bid.ValidUntil().After(l.validUntil) {
		l.validUntil = bid.ValidUntil()
		l.totalSuspensionAtGrant = bid.SuspendedAtStart
		l.lastExtensionTTL = bid.Request.TTL
	}
	if isShortRenewal {
		l.resumeLongRenewalsLocked(bid, now)
	} else {
		l.scheduleExpiryAndRenewalLocked(bid.Start, now)
	}
	return outcome
}
