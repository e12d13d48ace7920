package held

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/held/timers"
)

// shortRenewals keeps a lock alive while the nodes do not confirm its long extension.
//
// A node in quarantine confirms no extension above the MaxTTL (R19), so a long lock would expire where one of the
// MaxTTL lives on. While a long extension is unconfirmed, and once the lock has less time left than the MaxTTL
// would give it, it is therefore also renewed for the MaxTTL. That is the request of ExtendFor(MaxTTL), which a
// quarantine covers.
//
// Short renewals have their own schedule, and run concurrently with the long extensions and checks. Taking turns with
// those would be wrong in two ways. A long extension stays undecided for seconds if one node is silent and another in
// quarantine, whereas a short one wins at once. And a check must not be put off, since it tells the holder of a loss.
type shortRenewals struct {
	// entry is the lock's entry in the Table's schedule of short renewals.
	entry timers.Entry[*Lock]

	// needed is true from when an extension or a check is sent for a lock that wants a long extension. It ends when
	// anything but a short renewal is confirmed, or when the long extension is no longer wanted.
	needed bool

	// waitingCalls counts the calls of Extend and ExtendFor that wait for a long extension.
	waitingCalls int32

	// backoff is the pause after the latest short renewal if that could not be sent to a majority, and otherwise 0.
	backoff time.Duration

	// inFlight is the short renewal that is in flight, or nil.
	inFlight *claim.Bid
}

// shortRenewalInterval returns the time between two short renewals with this TTL.
//
// It is far less than the usual third. A promoted master may accept renewals for only a few seconds, before it waits
// for its replica. A lock of the MaxTTL is renewed at the start of that window and again at its end. A long lock may
// join in the middle, and must leave the window with about as much time.
func shortRenewalInterval(ttl time.Duration) time.Duration { return ttl / 10 }

// wantsLongExtensionLocked reports whether the lock's own renewal, or a call, asks for more than a node in quarantine
// confirms.
func (l *Lock) wantsLongExtensionLocked(now time.Time) bool {
	renewsItself := l.claim.MayBeLong(l.ttl) && l.mayRenewAtLocked(now)
	return l.state == stateHeld && (renewsItself || l.short.waitingCalls > 0)
}

// backUpLongExtensionLocked is called when an extension or a check is sent. If the lock wants a long extension, short
// renewals may begin once this request has failed, or has taken longer than a node usually has to answer.
func (l *Lock) backUpLongExtensionLocked(now time.Time) {
	if l.short.needed || !l.wantsLongExtensionLocked(now) {
		return
	}
	l.short.needed = true
	delay := min(l.settings().NodeTimeout, shortRenewalInterval(l.table.group.MaxTTL()))
	l.scheduleShortRenewalLocked(now.Add(delay))
}

// scheduleShortRenewalLocked schedules the next short renewal for when it would prolong the lock by its interval,
// but not before earliest. It does nothing if no short renewal is needed, or if one is in flight.
func (l *Lock) scheduleShortRenewalLocked(earliest time.Time) {
	if !l.short.needed || l.short.inFlight != nil {
		return
	}
	ttl := l.table.group.MaxTTL()
	validity := ttl - l.settings().Drift(ttl)
	due := l.validUntil.Add(shortRenewalInterval(ttl) - validity)
	due = l.table.roundDownRenewalTime(due, ttl)
	l.table.shortRenewals.Set(&l.short.entry, later(due, earliest))
}

// stopShortRenewalsLocked ends the short renewals until the next long extension is sent.
func (l *Lock) stopShortRenewalsLocked() {
	if l.short.needed {
		l.short.needed = false
		l.short.backoff = 0
		l.table.shortRenewals.Remove(&l.short.entry)
	}
}

// newShortRenewalLocked prepares the request for a short renewal that is due. It returns nil if none is to be sent.
func (l *Lock) newShortRenewalLocked(now time.Time) *claim.Bid {
	if !l.wantsLongExtensionLocked(now) {
		l.stopShortRenewalsLocked()
	}
	if !l.short.needed || l.short.inFlight != nil {
		return nil
	}
	bid := l.newExtensionLocked(l.table.group.MaxTTL(), now)
	bid.OnDecided = l.onShortRenewalDecided
	l.short.inFlight = bid
	return bid
}

// onShortRenewalDecided applies the outcome of a short renewal, and schedules the next. One that has failed is repeated
// as soon as the renewal of a lock with its TTL would be.
func (l *Lock) onShortRenewalDecided(bid *claim.Bid) {
	l.applyExtension(eventContext{l.ctx}, bid)
	majorityUnsent := bid.Tally().MajorityUnsent()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.short.inFlight = nil
	pause := shortestRenewalBackoff(bid.Request.TTL)
	if majorityUnsent {
		pause = l.growBackoffLocked(l.short.backoff, bid.Request.TTL)
		l.short.backoff = pause
	} else {
		l.short.backoff = 0
	}
	l.scheduleShortRenewalLocked(l.now().Add(pause))
}

// resumeLongRenewalsLocked is called after a short renewal has prolonged the lock. The long ones keep their own pace,
// but may have stopped just before, when the validity was too short for another attempt.
func (l *Lock) resumeLongRenewalsLocked(bid *claim.Bid, now time.Time) {
	if l.mayRenewAtLocked(now) {
		l.table.renewals.SetNoLaterThan(&l.renewal.entry, now.Add(bid.Request.TTL/3))
	}
}

// registerWaitingCall records that a call waits for an extension by ttl, until it calls unregister. If the extension is
// a long one, short renewals keep even a Lease alive meanwhile.
func (l *Lock) registerWaitingCall(ttl time.Duration) (unregister func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.claim.MayBeLong(cmp.Or(ttl, l.ttl)) {
		return func() {}
	}
	l.short.waitingCalls++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.short.waitingCalls--
	}
}
