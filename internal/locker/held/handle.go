package held

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// Handle is a user's reference to a held lock. A redlock.Lock points to a Handle, and documents the
// methods that have the same names there. Those methods accept a nil or zero Handle.
type Handle struct {
	lock *Lock

	// anchor keeps the Locker open, which Released needs after the lock has ended.
	anchor *Anchor

	// ctx is the context of this handle alone, and cancel ends it. ctxOnce creates both at their first use,
	// because many callers need no context.
	ctx     context.Context
	cancel  context.CancelCauseFunc
	ctxOnce sync.Once

	// unlocked is true once Unlock has been called.
	unlocked atomic.Bool

	// unlockedWhileHeld is true if this handle was unlocked while other handles kept the lock held.
	unlockedWhileHeld atomic.Bool
}

// Nest makes another handle of the same lock, for a Reentrant call. The new handle's context has the values of
// ctx. Nest returns nil if the lock has ended, or if the lock is shared and the caller wants an exclusive one.
func (h *Handle) Nest(ctx context.Context, shared bool) *Handle {
	l := h.lock
	if !l.addHandle(shared) {
		return nil
	}
	lifetime, cancel := context.WithCancelCause(l.ctx)
	return &Handle{
		lock:   l,
		anchor: h.anchor,
		ctx:    nestedContext{Context: lifetime, values: context.WithoutCancel(ctx)},
		cancel: cancel,
	}
}

func (h *Handle) isZero() bool { return h == nil || h.lock == nil }

// Lock returns the lock of the handle.
func (h *Handle) Lock() *Lock { return h.lock }

// Err implements redlock.Lock.Err.
func (h *Handle) Err() error {
	if h.isZero() {
		return errs.ErrNotHeld
	}
	if h.unlockedWhileHeld.Load() {
		return releasedError(h.baseContext())
	}
	err := h.lock.expireIfDue()
	if err == errs.ErrReleased {
		return releasedError(h.lock.ctx)
	}
	return err
}

// releasedError returns the error of an unlocked handle. It must match the cause of the handle's context, which Close
// may have cancelled before Unlock.
func releasedError(ctx context.Context) error {
	if context.Cause(ctx) == errs.ErrClosed {
		return errs.Detail(errs.ErrReleased, errs.ErrClosed)
	}
	return errs.ErrReleased
}

// errIfEnded is like Err, but returns nil for a lock that Close has only interrupted.
func (h *Handle) errIfEnded() error {
	if err := h.Err(); err != errs.ErrClosed {
		return err
	}
	return nil
}

// Name implements redlock.Lock.Name.
func (h *Handle) Name() string {
	if h.isZero() {
		return ""
	}
	return h.lock.name
}

// Value implements redlock.Lock.Value.
func (h *Handle) Value() string {
	if h.isZero() {
		return ""
	}
	return h.lock.Claim().Value()
}

// Token implements redlock.Lock.Token.
func (h *Handle) Token() uint64 {
	if h.isZero() {
		return 0
	}
	return h.lock.Claim().Token()
}

// Until implements redlock.Lock.Until.
func (h *Handle) Until() time.Time {
	if h.isZero() {
		return time.Time{}
	}
	l := h.lock
	_ = l.expireIfDue()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == stateLost {
		return l.loss.at
	}
	return l.table.group.Clock.ToGoTime(l.validUntil)
}

// SetMinHold implements redlock.Lock.SetMinHold.
func (h *Handle) SetMinHold(d time.Duration) {
	if h.errIfEnded() != nil {
		return
	}
	h.lock.mu.Lock()
	defer h.lock.mu.Unlock()
	h.lock.minHold = min(d, settings.MaxDuration)
}

// addHandle increments the number of open handles. It returns false if the lock has ended, if its last handle
// has been unlocked, or if the lock is shared and the caller wants an exclusive one.
func (l *Lock) addHandle(shared bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.ended() || l.openHandles == 0 || !shared && l.sharedLocked() {
		return false
	}
	l.openHandles++
	return true
}

// removeHandle decrements the number of open handles, and reports whether none is left.
func (l *Lock) removeHandle() (last bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.openHandles--
	return l.openHandles == 0
}
