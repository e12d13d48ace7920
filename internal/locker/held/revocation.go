package held

import "time"

// With WithRevocation, a holder learns of a ForceUnlock from the nodes' messages. This file has the lock checked if
// some of those messages may be missing.

// revocationMessageDelay is how long a lock waits for the other nodes' messages about a ForceUnlock before it is
// checked. They usually arrive together, and make the check unnecessary.
const revocationMessageDelay = 50 * time.Millisecond

// CheckForMissedRevocations renews all locks soon if the Locker has WithRevocation. It is called when the Locker's
// subscriptions to the nodes begin to work. The message about an earlier ForceUnlock was missed, so only a renewal
// can show that a key is gone.
func (t *Table) CheckForMissedRevocations() {
	if !t.group.Settings.Revocation {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.subscribedAt = t.group.Clock.Now()
	for _, l := range t.locksByValue {
		t.renewals.SetNoLaterThan(&l.renewal.entry, t.subscribedAt)
	}
}

// mayHaveMissedRevocation reports whether the subscriptions began to work only after a round had started.
// CheckForMissedRevocations cannot renew a lock that is being acquired, renewed or downgraded, and the replies to that
// round may be older than a ForceUnlock.
func (t *Table) mayHaveMissedRevocation(roundStart time.Time) bool {
	if !t.group.Settings.Revocation {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return roundStart.Before(t.subscribedAt)
}

// SuspectRevocation implements claim.Holder. The other nodes send no message if they never had the value, or if their
// subscription was down.
func (l *Lock) SuspectRevocation() {
	t := l.table
	l.mu.Lock()
	defer l.mu.Unlock()
	if !t.group.Settings.Revocation || l.state.ended() {
		return
	}
	l.renewal.revocationCheckAt = t.group.Clock.Now().Add(revocationMessageDelay)
	t.renewals.SetNoLaterThan(&l.renewal.entry, l.renewal.revocationCheckAt)
}

// scheduleRevocationCheckLocked has the lock checked if the round that has just confirmed it may precede a ForceUnlock.
func (l *Lock) scheduleRevocationCheckLocked(roundStart, now time.Time) {
	t := l.table
	if t.mayHaveMissedRevocation(roundStart) {
		t.renewals.SetNoLaterThan(&l.renewal.entry, now)
	}
	if roundStart.Before(l.renewal.revocationCheckAt) {
		t.renewals.SetNoLaterThan(&l.renewal.entry, l.renewal.revocationCheckAt)
	}
}
