package held

import (
	"context"
	"sync"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/quorum"
)

// A Locker closes its locks in two steps. Interrupt asks the holders to stop, while their locks stay held and renewed.
// After a wait for Unlock, LeaveAll gives up the remaining locks. It must not free them, because their holders may still
// be working.

// errLeftToExpire is the error of a lock that LeaveAll has ended. That of an interrupted lock is ErrClosed itself.
var errLeftToExpire = errs.Because(errs.ErrClosed, "the lock was not unlocked in time, and is left to expire")

// Interrupt cancels the contexts of all locks. The Locker must already be marked as closed, so that no lock is added
// afterwards.
func (t *Table) Interrupt() {
	for _, l := range t.Locks() {
		l.interrupt()
	}
}

// Wait returns when the table is empty. Call it only after Interrupt.
func (t *Table) Wait() { t.members.Wait() }

func (l *Lock) interrupt() {
	l.mu.Lock()
	if l.errLocked() != nil {
		l.mu.Unlock()
		return
	}
	if l.expiredLocked() {
		// The expiry timer is late, as after a suspension. The holder must learn that it has lost the lock.
		l.mu.Unlock()
		l.Lose(nil)
		return
	}
	l.interruptedAt = l.now()
	l.cancelContextsLocked()
	if l.mustSurviveCloseLocked() {
		l.table.renewals.SetNoLaterThan(&l.renewal.entry, l.interruptedAt)
	}
	onCancel := l.onCancel
	l.mu.Unlock()
	if onCancel != nil {
		onCancel(l, errs.ErrClosed)
	}
}

// mustSurviveCloseLocked reports whether Close renews a lock despite its Lease or MaxHold. If the lock expired during
// the wait for Unlock, it would lose the rest of its MinHold.
func (l *Lock) mustSurviveCloseLocked() bool {
	isLimited := l.isLease || !l.renewal.stopsAt.IsZero()
	return isLimited && !l.interruptedAt.IsZero() && l.acquiredAt.Add(l.minHold).After(l.validUntil)
}

// ExtendToEndOfMinHolds gives the long locks that were not unlocked their MinHold. LeaveAll reports a failure. The wait is
// limited, because an observer could block an extension.
func (t *Table) ExtendToEndOfMinHolds() {
	var extensions sync.WaitGroup
	for _, l := range t.Locks() {
		l.mu.Lock()
		holdEnd := l.acquiredAt.Add(l.minHold)
		needsExtension := holdEnd.After(l.validUntil) && l.isExtendedForMinHoldLocked()
		l.mu.Unlock()
		if needsExtension {
			ctx := eventContext{context.WithoutCancel(l.ctx)}
			extensions.Go(func() { _ = (&Handle{lock: l}).ExtendFor(ctx, holdEnd.Sub(l.now())) })
		}
	}
	wait, endWait := context.WithTimeout(context.Background(), t.group.Settings.NodeTimeout)
	go func() {
		defer endWait()
		extensions.Wait()
	}()
	<-wait.Done()
}

// isExtendedForMinHoldLocked reports whether Close extends the lock instead of replacing it with a placeholder. The holder
// of a long lock may rely on it to survive restarts that a placeholder would not.
func (l *Lock) isExtendedForMinHoldLocked() bool {
	return l.claim.MayBeListedLocked() && l.settings().CheckLockTTL("MinHold", l.minHold) == nil
}

// wasInterrupted reports whether the Locker began to close while the lock was held.
func (l *Lock) wasInterrupted() bool { return context.Cause(l.ctx) == errs.ErrClosed }

// Names returns the names of the locks in the table. The name of a permit includes the number of its slot.
func (t *Table) Names() []string {
	var names []string
	for _, l := range t.Locks() {
		names = append(names, l.nameOnNodes())
	}
	return names
}

func (l *Lock) nameOnNodes() string { return l.settings().Keys.Name(l.Claim().Key()) }

// LeaveAll ends the locks that have not been unlocked, and leaves their keys to expire. It returns the names that stay
// taken although the application has not asked for that. The events go to the queue, because an observer could block the
// caller.
func (t *Table) LeaveAll(events *event.Queue) (names []string) {
	for _, l := range t.Locks() {
		wasHeld := l.endWithoutReleasingKeys(stateClosed, nil)
		l.mu.Lock()
		// The holder of a lost lock may rely on its validity too, until it calls Unlock.
		l.isAbandoned = l.state == stateLost && !l.expiredLocked() && !l.keysReleased
		l.mu.Unlock()
		l.releaseKeys()
		last := event.Event{Kind: event.LockDetached}
		if l.blocksNameUnexpectedly() {
			names = append(names, l.nameOnNodes())
			last.Err = errLeftToExpire
		}
		if wasHeld {
			events.Add(func() { l.emit(eventContext{l.ctx}, last) })
		}
	}
	t.StopTimers()
	return names
}

// blocksNameUnexpectedly reports whether LeaveAll has left keys that keep other clients out, apart from those that a
// running MinHold accounts for.
func (l *Lock) blocksNameUnexpectedly() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isAbandoned {
		wasRefused := l.loss.failedBid != nil && l.loss.failedBid.OutcomeLocked() == quorum.Held
		return !wasRefused && l.loss.cause != claim.ErrRevoked
	}
	if l.state != stateClosed || l.claim.MinHold() != nil {
		return false
	}
	holdEnd := l.acquiredAt.Add(l.minHold)
	endsTooEarly := holdEnd.Sub(l.validUntil) > l.settings().Drift(max(l.minHold, l.ttl))
	endsTooLate := l.isLease && l.validUntil.Sub(holdEnd) > l.table.group.MaxTTL()
	return !holdEnd.After(l.interruptedAt) || endsTooEarly || endsTooLate
}
