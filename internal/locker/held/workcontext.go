package held

import "context"

// workContext is the context of a function that runs under locks, as in Do. It has two parents. It is an
// ordinary child of the caller's context, whose deadline, error and cause it shares. It also ends when
// any of its locks ends.
//
// Package context allows only one parent, so each lock cancels the workContext directly. context.AfterFunc would cancel
// it later, in a goroutine. Until then the work could continue under a lock that is known to be lost.
type workContext struct {
	// Context is the cancellable child of callerCtx.
	context.Context

	// callerCtx is the context of the call. It may itself be the context of an outer lock.
	callerCtx context.Context

	// lockCtx is the context of the lock, or of the set.
	lockCtx context.Context
}

// NewWorkContext makes the context for work under locks that were acquired with ctx. lockCtx is the context
// of the lock, or of their set. A handle can have only one work context at a time. Call stop when the
// work is done.
func NewWorkContext(ctx, lockCtx context.Context, handles ...*Handle) (work context.Context, stop func()) {
	child, cancel := context.WithCancelCause(ctx)
	for _, h := range handles {
		h.lock.registerWorkCancel(h, cancel)
	}
	stop = func() {
		cancel(nil)
		for _, h := range handles {
			h.lock.cancelWork(h, context.Canceled)
		}
	}
	return workContext{Context: child, callerCtx: ctx, lockCtx: lockCtx}, stop
}

// Err calls Err on both parents first. That makes a lock's context read the clock, so an expired lock is noticed
// even if its timer is late.
func (c workContext) Err() error {
	if err := c.Context.Err(); err != nil {
		return err // The call may have returned, and then callerCtx must not be used.
	}
	_ = c.callerCtx.Err()
	_ = c.lockCtx.Err()
	return c.Context.Err()
}

// Value looks up lock handles in lockCtx, and all other keys in the embedded context. Package context relies on
// the latter, because it uses Value to find the parent that cancels this context.
//
// Both contexts have the caller's values. Asking one after the other for a missing value would double the
// cost with each nested Do.
func (c workContext) Value(key any) any {
	if _, wantsHandles := key.(handlesKey); wantsHandles {
		return c.lockCtx.Value(key)
	}
	return c.Context.Value(key)
}

// registerWorkCancel registers the cancel function of a workContext, to be called when the lock ends or its handle h is
// unlocked. If the lock has ended or was interrupted, registerWorkCancel calls the function at once.
func (l *Lock) registerWorkCancel(h *Handle, cancel context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.errLocked(); err != nil {
		cancel(err)
		return
	}
	if l.workCancels == nil {
		l.workCancels = make(map[*Handle]context.CancelCauseFunc)
	}
	l.workCancels[h] = cancel
}

// cancelWork cancels the work context of the handle h, if it has one.
func (l *Lock) cancelWork(h *Handle, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cancel := l.workCancels[h]; cancel != nil {
		cancel(cause)
		delete(l.workCancels, h)
	}
}
