package held

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
)

// An application may release or extend a lock by its value while a handle still has that lock. Such a call must go
// through the Lock. Otherwise the handle would count as held after the release, or would end at its old expiry. Detach
// gives up the handle for the value.

// errAlreadyReleased is the error for the value of a lock whose release has begun. It matches what the nodes would say
// a moment later.
var errAlreadyReleased = errs.Because(errs.ErrLost, "the lock has already been released")

// Find returns the lock with this value, or nil. The lock may have ended, but its keys have not been released.
func (t *Table) Find(value string) *Lock {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.locksByValue[value]
}

// IsPermit reports whether the lock is a permit of a semaphore.
func (l *Lock) IsPermit() bool { return l.permits > 0 }

// ReleaseByValue releases the lock as the Unlock of its last handle would, however many handles it has.
func (l *Lock) ReleaseByValue(ctx context.Context) error {
	began := time.Now()
	h := &Handle{lock: l}
	released := h.errIfEnded() == nil && l.endWithoutReleasingKeys(stateReleased, nil)
	if !released && h.Err() != errs.ErrLost {
		return l.errorForValue()
	}
	l.releaseKeys()
	return h.AwaitUnlock(ctx, began)
}

// YieldToResume ends a lock that a Resume of the same Locker has taken over. Its earlier values are not released, because
// after a failover they may be all that protects the new holder.
func (l *Lock) YieldToResume() {
	l.mu.Lock()
	l.claim.ForgetPredecessorsLocked()
	l.mu.Unlock()
	l.Lose(errors.New("the lock was taken over by Resume"))
	go l.ReleaseByValue(context.Background()) // Otherwise Close would wait for its Unlock.
}

// ExtendByValue extends the lock by ttl, and returns its Until. Unlike ExtendFor, it gives up after one failed round.
func (l *Lock) ExtendByValue(ctx context.Context, ttl time.Duration) (time.Time, error) {
	l.mu.Lock()
	l.isManagedByValue = true
	l.mu.Unlock()
	h := &Handle{lock: l}
	err := h.extend(ctx, ttl, failAfterOneRound)
	if err == nil {
		return h.Until(), nil
	}
	if h.errIfEnded() != nil {
		return time.Time{}, l.errorForValue()
	}
	return time.Time{}, err
}

// mayLeaveKeysLocked reports whether the keys are left to expire. That is so after Detach, and if Close has
// stopped waiting for Unlock, unless prepareMinHoldLocked has arranged for placeholders to replace them.
//
// It is also so if the lock has run out, and was not being renewed. Another Locker may have extended it by its value, so
// a release could end a lock that somebody relies on. If nobody has extended the keys, they expire by themselves after
// the allowance for drift (R11). A permit cannot be extended in that way.
func (l *Lock) mayLeaveKeysLocked() bool {
	if l.state == stateClosed || l.state == stateDetached || l.isAbandoned {
		return l.claim.MinHold() == nil
	}
	if l.state != stateLost || l.IsPermit() || l.downgradeClaim != nil || l.mayRenewAtLocked(l.now()) || !l.expiredLocked() {
		return false
	}
	// An extension that has failed may have reached the nodes, and must not keep the name taken. One by value is the
	// exception, since the application may have repeated it on another Locker.
	extensionHasFailed := l.requestedUntil.After(l.validUntil)
	return l.isManagedByValue || !extensionHasFailed
}

// LeavesKeys reports whether the lock has ended and leaves its keys. Only the nodes know whether its value is still held.
func (l *Lock) LeavesKeys() bool {
	_ = l.expireIfDue()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.keysReleased {
		return l.mayLeaveKeysLocked()
	}
	return l.leavesKeys
}

// errorForValue returns the error for a call with the value of a lock that has ended.
func (l *Lock) errorForValue() error {
	l.mu.Lock()
	final := l.state
	l.mu.Unlock()
	switch final {
	case stateLost:
		return l.LossError()
	case stateClosed:
		return errs.ErrClosed
	case stateDetached:
		return errs.Because(errs.ErrNoQuorum, "the lock was detached during the call: try again")
	}
	return errAlreadyReleased
}

// Detach implements redlock.Lock.Detach.
func (h *Handle) Detach() (value string, err error) {
	if err := h.Err(); err != nil {
		return "", err
	}
	l := h.lock
	l.mu.Lock()
	nested := l.openHandles > 1
	l.mu.Unlock()
	if l.permits > 0 {
		return "", errs.Because(errs.ErrConfig, "Detach: a semaphore permit cannot be detached or resumed")
	}
	if nested {
		return "", errs.Because(errs.ErrConfig, "Detach: the lock is nested: unlock its other handles first")
	}
	if ended := l.endWithoutReleasingKeys(stateDetached, nil); !ended {
		if err := h.Err(); err != nil {
			return "", err
		}
		return "", errs.Because(errs.ErrConfig, "Detach: a Downgrade is in progress")
	}
	l.releaseKeys()
	l.emit(eventContext{l.ctx}, event.Event{Kind: event.LockDetached})
	return l.Claim().Value(), nil
}
