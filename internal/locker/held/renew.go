package held

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/held/timers"
)

// renewalState tracks a lock's renewals. It includes checks and repairs, because they are sent as renewals and share
// the timer entry. Lock.mu guards all fields except entry and stopsAt.
type renewalState struct {
	// entry is the lock's entry in the Table's renewal schedule. The schedule's mutex guards it.
	entry timers.Entry[*Lock]

	// stopsAt is when MaxHold stops renewal, on the Locker's clock. It is zero without that option, and never changes.
	stopsAt time.Time

	// revocationCheckAt is when the lock is checked because some nodes have announced a ForceUnlock, or zero.
	revocationCheckAt time.Time

	// inFlight is the renewal that is in flight, or nil.
	inFlight *claim.Bid

	// backoff is the delay before the latest retry of a failed renewal. It is 0 after a success.
	backoff time.Duration

	// needsCheck is set when the nodes may have lost a long lock, or when a node may be missing a new lease. It is
	// cleared when a quorum confirms the lock.
	needsCheck bool

	// checkIsUrgent is true if fewer than a quorum of nodes could vote at some point since needsCheck was set. All
	// nodes could then catch up without the lock.
	checkIsUrgent bool

	// checksForGaps is true while a lease waits for its early repair. A lease must not be renewed, so the repair is a
	// check, which is sent only if a node may be missing the value.
	checksForGaps bool

	// repairIsBlocked is true if a repair has found a different value since the latest request was created.
	// repairRepeats counts the consecutive requests that have followed a blocked repair.
	repairIsBlocked bool
	repairRepeats   uint8
}

// mayRenewAtLocked reports whether an automatic renewal may start at the given time.
func (l *Lock) mayRenewAtLocked(at time.Time) bool {
	return l.mustSurviveCloseLocked() || !l.isLease && (l.renewal.stopsAt.IsZero() || at.Before(l.renewal.stopsAt))
}

// requireCheckLocked makes the next renewal a check. An urgent check stays urgent until it is confirmed.
func (r *renewalState) requireCheckLocked(isUrgent bool) {
	r.needsCheck = true
	r.checkIsUrgent = r.checkIsUrgent || isUrgent
}

// confirmCheckLocked records a successful check. It also clears the urgency, so that the next check does not inherit it.
func (r *renewalState) confirmCheckLocked() {
	r.needsCheck = false
	r.checkIsUrgent = false
}

// scheduleExpiryAndRenewalLocked schedules the lock's expiry and its next renewal, after a round that began at
// roundStart.
//
// The renewal is due after renewalInterval. If a large allowance for clock drift makes half of the validity
// shorter than that, it is due then. It is due earlier still if the lock has less than its full validity, as after
// a short ExtendFor.
func (l *Lock) scheduleExpiryAndRenewalLocked(roundStart, now time.Time) {
	t := l.table
	l.renewal.backoff = 0
	l.stopShortRenewalsLocked()

	fullValidity := l.ttl - l.settings().Drift(l.ttl)
	interval := min(renewalInterval(l.ttl), fullValidity/2)
	base := earlier(roundStart, l.validUntil.Add(-fullValidity))
	next := base.Add(interval)
	if interval >= 2*renewalRoundingStep(l.ttl) {
		next = t.roundDownRenewalTime(next, l.ttl)
	}

	t.expiries.SetNoLaterThan(&l.expiryEntry, l.validUntil)
	// Renewal must be allowed both at next and now. If next has passed, the renewal starts now, and the MaxHold
	// may be over by now. With WithRevocation, that renewal would check the lock without extending it. It would
	// then be due again at once, in an endless loop.
	switch {
	case l.renewal.needsCheck:
		t.renewals.Set(&l.renewal.entry, now)
	case l.mayRenewAtLocked(next) && l.mayRenewAtLocked(now):
		t.renewals.Set(&l.renewal.entry, next)
	default:
		t.renewals.Remove(&l.renewal.entry)
	}
	if l.renewal.repairIsBlocked {
		l.scheduleRepairLocked()
	}
	// This comes last, because the steps above may have undone a check that was scheduled during the round.
	l.scheduleRevocationCheckLocked(roundStart, now)
}

// renewalInterval returns slightly less than a third of the TTL. A node that misses two renewals must receive the third
// before its key expires, because a restarted node cannot be repaired during its quarantine (R12).
func renewalInterval(ttl time.Duration) time.Duration {
	// The margin covers jitter in scheduling and in the network. It is capped for short TTLs to limit the extra load,
	// and grows for long TTLs, where clock drift exceeds jitter.
	const jitter = 100 * time.Millisecond
	margin := min(jitter, ttl/10)
	margin = max(margin, ttl/100)
	return (ttl - margin) / 3
}

// renewalRoundingStep returns the interval to which the renewal times of locks with this TTL are rounded. It is a
// 200th of the TTL, but at least 10 ms and at most 100 ms.
func renewalRoundingStep(ttl time.Duration) time.Duration {
	const (
		finest   = 10 * time.Millisecond
		coarsest = 100 * time.Millisecond
	)
	return min(max(finest, (ttl/200).Truncate(finest)), coarsest)
}

// roundDownRenewalTime rounds a renewal time down to a multiple of renewalRoundingStep, so that many renewals go out
// in one bundle. All steps are multiples of the finest, so locks with any mix of TTLs are due at most 100 times a second.
func (t *Table) roundDownRenewalTime(at time.Time, ttl time.Duration) time.Time {
	sinceOrigin := at.Sub(t.renewalRoundingOrigin)
	return t.renewalRoundingOrigin.Add(sinceOrigin - sinceOrigin%renewalRoundingStep(ttl))
}

// beginRenewal returns the request for a renewal that is due, which the caller must send, or nil if there is none.
func (l *Lock) beginRenewal(prepare prepareRenewal) *claim.Bid {
	l.mu.Lock()
	now := l.now()
	if now.Before(l.validUntil) {
		defer l.mu.Unlock()
		return prepare(l, now)
	}
	l.mu.Unlock()
	l.Lose(nil)
	return nil
}

// newRenewalLocked prepares the request for a renewal that is due. It returns nil if none is to be sent now.
//
// In two cases the request does not prolong the lock: as a check, and with WithRevocation if the lock is no
// longer renewed. It then asks for the validity that is left, plus the allowance for drift if the lock is long.
func (l *Lock) newRenewalLocked(now time.Time) *claim.Bid {
	if l.renewal.checksForGaps && !l.claim.IsOnAllNodesLocked() {
		l.renewal.needsCheck = true
	}
	l.renewal.checksForGaps = false
	if l.renewal.repairIsBlocked && !l.mayRenewAtLocked(now) {
		l.renewal.needsCheck = true
	}
	ttl := useAcquisitionTTL
	if l.renewal.needsCheck || !l.mayRenewAtLocked(now) {
		if !l.settings().Revocation && !l.renewal.needsCheck {
			return nil
		}
		// The TTL is at least one nanosecond, because 0 would mean the lock's full TTL.
		ttl = max(l.validUntil.Sub(now), time.Nanosecond)
		if l.claim.MayBeListedLocked() {
			// A node that gets the key from this request may be the source of a copy, so it needs the allowance for drift.
			ttl += l.settings().Drift(ttl)
		}
	}
	if l.renewal.inFlight != nil || l.state != stateHeld {
		return nil
	}
	if l.renewal.needsCheck {
		l.renewal.inFlight = l.newCheckLocked(ttl, now)
	} else {
		l.renewal.inFlight = l.newExtensionLocked(ttl, now)
	}
	l.renewal.inFlight.OnDecided = l.onRenewalDecided
	l.backUpLongExtensionLocked(now)
	return l.renewal.inFlight
}

// onRenewalDecided applies the outcome of a renewal. A renewal without a quorum is repeated soon, until the
// lock is lost.
func (l *Lock) onRenewalDecided(bid *claim.Bid) {
	if conclusive := l.applyExtension(eventContext{l.ctx}, bid); conclusive {
		return
	}
	majorityUnsent := bid.Tally().MajorityUnsent()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewal.backoff = l.nextRenewalBackoffLocked(majorityUnsent)
	next := l.now().Add(l.renewal.backoff)
	if !l.state.ended() && next.Before(l.validUntil) {
		l.table.renewals.Set(&l.renewal.entry, next)
	}
}

// nextRenewalBackoffLocked returns the pause before a failed renewal is repeated. The pause is short at first. It
// grows to a tenth of the TTL while the request cannot even be sent to a majority, because thousands of locks may
// be retrying. It also grows for a long lock, which may be retrying for days. Near the end of the validity it
// shrinks again, in case the nodes come back just in time.
func (l *Lock) nextRenewalBackoffLocked(majorityUnsent bool) time.Duration {
	shortest := shortestRenewalBackoff(l.ttl)
	grows := majorityUnsent || l.claim.MayBeListedLocked()
	if !grows || l.renewal.backoff == 0 {
		return shortest
	}
	pause := l.growBackoffLocked(l.renewal.backoff, l.ttl)
	if l.renewal.needsCheck && !majorityUnsent {
		// A node that has lost the last extension should get it back soon after its quarantine.
		return max(shortest, min(pause, l.table.checkInterval()))
	}
	return pause
}

// growBackoffLocked doubles the previous pause between renewals with this TTL, up to a tenth of the TTL and half of
// the validity that is left.
func (l *Lock) growBackoffLocked(previous, ttl time.Duration) time.Duration {
	remainingValidity := l.validUntil.Sub(l.now())
	return max(shortestRenewalBackoff(ttl), min(2*previous, ttl/10, remainingValidity/2))
}

// shortestRenewalBackoff returns the first pause before a failed renewal with this TTL is repeated.
func shortestRenewalBackoff(ttl time.Duration) time.Duration {
	return max(5*time.Millisecond, min(ttl/50, 100*time.Millisecond))
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
