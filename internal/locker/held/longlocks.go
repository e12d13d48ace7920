package held

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
)

// CheckLongLocks asks the nodes soon whether they still have the Locker's long locks. It is called while a node is in
// quarantine and no majority votes. All nodes that had a long lock may have lost it then. Its holder must learn of that
// before they vote again, and its next renewal may be days away (R19).
func (t *Table) CheckLongLocks() {
	interval := t.checkInterval()
	now := t.group.Clock.Now()
	t.mu.Lock()
	isDue := now.Sub(t.longLocksCheckedAt) >= interval
	if isDue {
		t.longLocksCheckedAt = now
	}
	t.mu.Unlock()
	if !isDue {
		return
	}
	t.scheduleChecks(true)
}

// CheckLongLocksNow has the long locks checked, however recent the last check is. It is called when a node votes under a
// new epoch. That is reported only once, and is all that a Locker sees of a quarantine during which it was cut off.
func (t *Table) CheckLongLocksNow() { t.scheduleChecks(false) }

func (t *Table) scheduleChecks(isUrgent bool) {
	now := t.group.Clock.Now()
	for _, l := range t.Locks() {
		l.scheduleCheckIfLong(now, isUrgent)
	}
}

// checkInterval returns the time between two checks of a long lock. A check that begins within this time after a loss
// also ends within the quarantine.
func (t *Table) checkInterval() time.Duration { return t.group.Settings.MinQuarantine / 3 }

// scheduleCheckIfLong has a long lock checked no later than the given time. It does nothing for any other lock.
func (l *Lock) scheduleCheckIfLong(at time.Time, isUrgent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.claim.MayBeListedLocked() || l.state.ended() {
		return
	}
	l.renewal.requireCheckLocked(isUrgent)
	l.table.renewals.SetNoLaterThan(&l.renewal.entry, at)
}

// newCheckLocked prepares a check that extends the lock by ttl from now.
//
// Unless the check is urgent, the refusal of an emptied node does not count, and the check is repeated. In a rolling
// restart that node is about to get a copy, and without it the nodes that have a healthy lock may be no majority.
func (l *Lock) newCheckLocked(ttl time.Duration, now time.Time) *claim.Bid {
	bid := l.excuseDataLossLocked(l.claim.NewCheckLocked(ttl, l.mayRepairLocked(now), now))
	if l.claim.MayBeListedLocked() && !l.renewal.checkIsUrgent {
		bid.IgnoreDataLoss()
	}
	l.watchRepairsLocked(bid)
	return bid
}
