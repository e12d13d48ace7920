package redlock

import "context"

// workContext is the context of a function that runs under locks, as in Do. It has two parents.
// It is an ordinary child of the caller's context, and so ends together with that and has its
// deadline, error and cause. And it ends together with the first of its locks.
//
// Package context knows only one parent. So each lock cancels it directly when it ends:
// context.AfterFunc would do that in a goroutine, and until that has run, contexts that derive
// from this one would let the work go on under a lock that is known to be lost.
type workContext struct {
	context.Context                 // the child of caller
	caller          context.Context // may be the Context of an outer lock
	held            context.Context // the Context of the lock, or of the set
}

// newWorkContext makes the context for work under locks that were taken with ctx. held is the
// Context of the lock, or of their set. A handle can have only one workContext at a time. Call stop
// when the work is done.
func newWorkContext(ctx, held context.Context, locks []*Lock) (work context.Context, stop func()) {
	child, cancel := context.WithCancelCause(ctx)
	for _, k := range locks {
		k.h.addWork(k, cancel)
	}
	stop = func() {
		cancel(nil)
		for _, k := range locks {
			k.h.endWork(k, context.Canceled)
		}
	}
	return workContext{child, ctx, held}, stop
}

// Err first asks both parents. The Context of a lock reads the clock then, so the answer is right
// even if the timer that ends the lock is late.
func (c workContext) Err() error {
	_ = c.caller.Err()
	_ = c.held.Err()
	return c.Context.Err()
}

// Value finds locks in held, and all else in the child: package context also uses Value to find
// the context that cancels this one.
//
// Both have the caller's values. To ask one after the other for a missing value would double the
// cost with each nested Do.
func (c workContext) Value(key any) any {
	if _, isLock := key.(holdingKey); isLock {
		return c.held.Value(key)
	}
	return c.Context.Value(key)
}

// addWork registers cancel, to be called when the lock ends or its handle k is unlocked.
func (h *holding) addWork(k *Lock, cancel context.CancelCauseFunc) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state.over() {
		cancel(h.state.err())
		return
	}
	if h.work == nil {
		h.work = make(map[*Lock]context.CancelCauseFunc)
	}
	h.work[k] = cancel
}

// endWork cancels the work under the handle k, if there is any.
func (h *holding) endWork(k *Lock, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if cancel := h.work[k]; cancel != nil {
		cancel(cause)
		delete(h.work, k)
	}
}
