package held

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// Handle is a user's reference to a held lock. A redlock.Lock points to a Handle, and documents the
// methods that have the same names there. Those methods accept a nil or zero Handle.
type Handle struct {
	lock *Lock

	// anchor keeps the Locker open, which Released needs after the lock has ended. A nested handle has it through outer.
	anchor *Anchor

	// ctx is the context of this handle alone, and cancel ends it. ctxOnce creates both at their first use,
	// because many callers need no context.
	ctx     context.Context
	cancel  context.CancelCauseFunc
	ctxOnce sync.Once

	// outer is the handle inside which a Reentrant call has made this one. The reference keeps outer from being
	// garbage-collected.
	outer *Handle

	// gcCleanup tells the lock if this handle is garbage-collected without Unlock.
	gcCleanup runtime.Cleanup

	// keepRenewingAfterGC is true if the lock is still renewed after this handle is garbage-collected. Pin sets it.
	keepRenewingAfterGC atomic.Bool

	// unlocked is true once Unlock has been called.
	unlocked atomic.Bool

	// unlockedWhileHeld is true if this handle was unlocked while other handles kept the lock held.
	unlockedWhileHeld atomic.Bool
}

// newHandle makes the first handle of a lock. If the handle is garbage-collected without Unlock, renewal
// stops, so that the name does not stay locked forever. A Context in use refers to the handle, and so
// keeps it alive.
func newHandle(l *Lock, anchor *Anchor) *Handle {
	h := &Handle{lock: l, anchor: anchor}
	l.gcCleanup = runtime.AddCleanup(h, (*Lock).onHandleGarbageCollected, l)
	h.gcCleanup = l.gcCleanup
	return h
}

// Nest makes another handle of the same lock, for a Reentrant call. The new handle's context has the values of
// ctx. Nest returns nil if the lock has ended, or if the lock is shared and the caller wants an exclusive one.
func (h *Handle) Nest(ctx context.Context, shared bool) *Handle {
	l := h.lock
	if !l.addHandle(shared) {
		return nil
	}
	lifetime, cancel := context.WithCancelCause(l.ctx)
	inner := &Handle{
		lock:   l,
		outer:  h,
		ctx:    nestedContext{Context: lifetime, values: context.WithoutCancel(ctx)},
		cancel: cancel,
	}
	inner.gcCleanup = runtime.AddCleanup(inner, (*Lock).onNestedHandleGarbageCollected, l)
	return inner
}

// Pin keeps renewals running after the lock's handle is garbage-collected. A caller may keep nothing but the Done
// channel of the lock's context, and that must not end the lock.
func (h *Handle) Pin() {
	if h.keepRenewingAfterGC.Swap(true) {
		return
	}
	for handle := h; handle != nil; handle = handle.outer {
		handle.gcCleanup.Stop()
	}
	// Cleanup.Stop is reliable only while its handle is reachable, and h keeps the outer handles reachable.
	runtime.KeepAlive(h)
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
		return errs.ErrReleased
	}
	err := h.lock.expireIfDue()
	if err == errs.ErrClosed {
		return errs.Detail(errs.ErrReleased, errs.ErrClosed)
	}
	return err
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
	if h.Err() != nil {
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

// onHandleGarbageCollected is called when the lock's handle has been garbage-collected without Unlock. Renewal stops.
// The lock stays valid until it expires, because the application may rely on the time that Until has returned.
func (l *Lock) onHandleGarbageCollected() {
	l.mu.Lock()
	l.renewal.isAutomatic = false
	ended := l.state.ended()
	l.mu.Unlock()
	if !ended {
		l.emit(eventContext{l.ctx}, event.Event{Kind: event.LockForgotten})
	}
}

// onNestedHandleGarbageCollected is called when the garbage collector has removed a handle that Nest has made.
func (l *Lock) onNestedHandleGarbageCollected() {
	if last := l.removeHandle(); last {
		l.onHandleGarbageCollected()
	}
}
