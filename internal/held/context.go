package held

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/errs"
)

// notHeldContext is the context of a nil or zero Handle.
var notHeldContext = func() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(errs.ErrNotHeld)
	return ctx
}()

// Context implements redlock.Lock.Context.
func (h *Handle) Context() context.Context {
	if h.isZero() {
		return notHeldContext
	}
	return handleContext{Context: h.plainContext(), handle: h}
}

// plainContext returns the context of this handle, and creates it at the first call. Unlike a handleContext,
// the result does not refer to the handle.
func (h *Handle) plainContext() context.Context {
	h.ctxOnce.Do(func() {
		// A nested handle has had its context from the start.
		if h.ctx == nil {
			h.ctx, h.cancel = context.WithCancelCause(h.lock.ctx)
		}
	})
	return h.ctx
}

// handleContext is the context that users get from a handle. Its Err reads the clock, and so is right even
// if the timer that ends the lock is late. It also carries the handle, for HandlesIn.
type handleContext struct {
	context.Context
	handle *Handle
}

func (c handleContext) Err() error {
	if c.Context.Err() == nil {
		_ = c.handle.lock.expireIfDue()
	}
	return c.Context.Err()
}

// Done pins the handle, because the caller may keep only the channel and drop the context.
func (c handleContext) Done() <-chan struct{} {
	c.handle.Pin()
	return c.Context.Done()
}

func (c handleContext) Value(key any) any { return ContextValue(c.Context, key, c.handle) }

// nestedContext is the context of a nested handle. It ends with its embedded context, and also has the values
// of the call that has made the handle.
type nestedContext struct {
	context.Context

	// values is asked first. It must come from context.WithoutCancel, because package context uses Value to
	// find the context that cancels this one, and has to find the embedded context.
	values context.Context
}

func (c nestedContext) Value(key any) any {
	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}

// handlesKey is the context key for the handles that one Locker has on a name, or on its permits.
type handlesKey struct {
	table  *Table
	name   string
	permit bool
}

// ContextValue implements the method Value for a context that wraps ctx and carries these handles.
func ContextValue(ctx context.Context, key any, handles ...*Handle) any {
	wanted, ok := key.(handlesKey)
	if !ok {
		return ctx.Value(key)
	}
	var found []*Handle
	for _, h := range handles {
		l := h.lock
		if wanted == (handlesKey{table: l.table, name: l.name, permit: l.permits > 0}) {
			found = append(found, h)
		}
	}
	if found == nil {
		return ctx.Value(key)
	}
	return found
}

// HandlesIn returns the held locks on a name whose contexts are ancestors of ctx, the innermost first. If
// permit is true, it returns the permits of the semaphore of that name instead. Handles that have ended are
// left out. A call that waited for one of these locks would wait for itself, since its ctx ends with the lock.
func (t *Table) HandlesIn(ctx context.Context, name string, permit bool) []*Handle {
	if ctx.Err() != nil {
		// The caller will find that ctx has ended, and report that rather than a deadlock.
		return nil
	}
	var handles []*Handle
	hasEnded := func(h *Handle) bool { return h.Err() != nil }
	for {
		found, _ := ctx.Value(handlesKey{table: t, name: name, permit: permit}).([]*Handle)
		if found == nil {
			return handles
		}
		ctx = found[0].plainContext()
		handles = append(handles, slices.DeleteFunc(found, hasEnded)...)
	}
}
