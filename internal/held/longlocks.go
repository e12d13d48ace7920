package held

import "time"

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
	t.CheckLongLocksNow()
}

// CheckLongLocksNow is like CheckLongLocks, however recent the last check is. It is called when a node votes under a new
// epoch. That is reported only once, and is all that a Locker sees of a quarantine during which it was cut off.
func (t *Table) CheckLongLocksNow() {
	now := t.group.Clock.Now()
	for _, l := range t.Locks() {
		l.scheduleCheckIfLong(now)
	}
}

// checkInterval returns the time between two checks of a long lock. A check that begins within this time after a loss
// also ends within the quarantine.
func (t *Table) checkInterval() time.Duration { return t.group.Settings.MinQuarantine / 3 }

// scheduleCheckIfLong has a long lock checked no later than the given time. It does nothing for any other lock.
func (l *Lock) scheduleCheckIfLong(at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.claim.MayBeListedLocked() || l.state.ended() {
		return
	}
	l.needsCheck = true
	l.table.renewals.SetNoLaterThan(&l.renewalEntry, at)
}
