package held

import (
	"errors"

	"github.com/quorumlock/redlock/internal/locker/event"
)

// FinishWith ends the lock in the first state whose error is cause, and reports whether it was held until then.
func (l *Lock) FinishWith(cause error) bool {
	final := stateLost
	for !errors.Is(final.err(), cause) {
		final++
	}
	if !l.endWithoutReleasingKeys(final, nil) {
		return false
	}
	if final == stateLost {
		l.emitLossAndReleaseIfExpired()
	} else {
		l.releaseKeys()
	}
	return true
}

// RemoveHandle decrements the handle count, and reports whether it reached zero.
func (l *Lock) RemoveHandle() bool { return l.removeHandle() }

// EmitEvents emits one event of each sort that a held lock has.
func (l *Lock) EmitEvents() {
	l.emit(l.ctx, event.Event{Kind: event.ReleaseEnded})
	l.emitRenewal(l.ctx, nil, false)
}
