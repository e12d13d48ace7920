package held

import (
	"slices"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
)

// state is the state of a lock that has been acquired.
type state uint8

const (
	stateHeld state = iota
	// stateDowngrading is a held lock that is being made a shared one. It is not renewed meanwhile.
	stateDowngrading
	// stateLost means that the validity has run out, or that the nodes do not have the value any more.
	stateLost
	// stateReleased means that Unlock has ended the lock.
	stateReleased
	// stateClosed means that the Locker's Close has stopped waiting for Unlock.
	stateClosed
	// stateDetached means that Detach has ended the lock and left its keys for another process.
	stateDetached
)

// allowedNextStates lists, for each state, the states that may follow it. No state follows an ended one.
var allowedNextStates = [stateDetached + 1][]state{
	stateHeld:        {stateDowngrading, stateLost, stateReleased, stateClosed, stateDetached},
	stateDowngrading: {stateHeld, stateLost, stateReleased, stateClosed},
}

func (s state) ended() bool { return s > stateDowngrading }

// err returns why a lock in this state has ended, or nil if it is held.
func (s state) err() error {
	switch s {
	case stateLost:
		return errs.ErrLost
	case stateReleased, stateDetached:
		return errs.ErrReleased
	case stateClosed:
		return errLeftToExpire
	}
	return nil
}

// errLocked returns why the holder must stop, or nil if it may continue. A lock that Close has interrupted is still held.
func (l *Lock) errLocked() error {
	if !l.state.ended() && !l.interruptedAt.IsZero() {
		return errs.ErrClosed
	}
	return l.state.err()
}

// Ended returns a channel that is closed when the lock is no longer held, which an interruption by Close does not mean.
// The channel is made at the first call, because few locks need one.
func (l *Lock) Ended() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.ended = make(chan struct{})
		if l.state.ended() {
			close(l.ended)
		}
	}
	return l.ended
}

// transitionLocked changes the state, and returns false if next may not follow the present state.
func (l *Lock) transitionLocked(next state) bool {
	if !slices.Contains(allowedNextStates[l.state], next) {
		return false
	}
	l.state = next
	return true
}

// expiredLocked reports whether the lock's validity has run out.
func (l *Lock) expiredLocked() bool { return !l.now().Before(l.validUntil) }

// expireIfDue ends the lock as lost if its validity has run out, without waiting for the timer. It returns
// why the holder must stop, or nil if it may continue.
func (l *Lock) expireIfDue() error {
	l.mu.Lock()
	err := l.errLocked()
	isDue := !l.state.ended() && l.expiredLocked()
	l.mu.Unlock()
	if !isDue {
		return err
	}
	// Another goroutine may end the lock first, for another reason. So the state is read again.
	l.loseAndEmit()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.err()
}

// loseAndEmit is like Lose, but the caller's goroutine emits the event and releases the keys.
func (l *Lock) loseAndEmit() {
	if ended := l.endWithoutReleasingKeys(stateLost, nil); ended {
		l.emitLossAndReleaseIfExpired()
	}
}

// endWithoutReleasingKeys moves the lock to an ended state and cancels its contexts, but does not release its keys.
// It returns false if that state may not follow the present one. lossCause may say why the lock is lost.
func (l *Lock) endWithoutReleasingKeys(final state, lossCause error) bool {
	l.mu.Lock()
	if !l.transitionLocked(final) {
		l.mu.Unlock()
		return false
	}
	if final == stateLost {
		l.recordLossLocked(lossCause)
	}
	l.cancelContextsLocked()
	if l.ended != nil {
		close(l.ended)
	}
	l.stopShortRenewalsLocked()
	onCancel := l.onCancel
	l.mu.Unlock()

	l.table.renewals.Remove(&l.renewal.entry)
	if onCancel != nil {
		onCancel(l, final.err())
	}
	return true
}

// cancelContextsLocked cancels the contexts under the mutex, so that whoever sees the new state also finds them ended.
func (l *Lock) cancelContextsLocked() {
	cause := l.errLocked()
	l.cancel(cause)
	for _, cancel := range l.workCancels {
		cancel(cause)
	}
}

// OnCancel registers the one function that is called when Close interrupts the lock, with ErrClosed itself, and when
// the lock ends. If either has happened already, the function is called at once.
func (l *Lock) OnCancel(f func(l *Lock, cause error)) {
	l.mu.Lock()
	l.onCancel = f
	cause := l.errLocked()
	l.mu.Unlock()
	if cause != nil {
		f(l, cause)
	}
}

// onExpiryDue is called when the lock's expiry timer fires. It ends the lock, unless a renewal has extended it.
func (l *Lock) onExpiryDue() {
	l.mu.Lock()
	expired := l.expiredLocked()
	if !expired && !l.keysReleased && l.state != stateDetached {
		l.table.expiries.Set(&l.expiryEntry, l.validUntil)
	}
	l.mu.Unlock()
	if expired {
		l.Lose(nil)
	}
}

// Lose ends the lock as lost, unless it has ended already. cause may be nil. Another goroutine emits the event and
// releases the keys, so that the caller is not delayed in ending other expired locks.
func (l *Lock) Lose(cause error) {
	l.endWithoutReleasingKeys(stateLost, cause)
	l.table.queueLoss(l)
}

// emitLossAndReleaseIfExpired emits LockLost for a lost lock, and releases its keys if its validity is over. Until then
// the keys must stay. The application may rely on the time that Until has returned, and only the keys may keep other
// clients out. The expiry timer causes another call when the validity ends.
func (l *Lock) emitLossAndReleaseIfExpired() {
	l.mu.Lock()
	lost := l.state == stateLost
	expired := l.expiredLocked()
	emittedBefore := l.loss.emitted
	l.loss.emitted = true
	if lost && !expired && !l.keysReleased {
		l.table.expiries.Set(&l.expiryEntry, l.validUntil)
	}
	l.mu.Unlock()
	if !lost {
		return
	}
	if !emittedBefore {
		l.emit(eventContext{l.ctx}, event.Event{Kind: event.LockLost, Err: l.LossError()})
	}
	if expired {
		l.releaseKeys()
	}
}
