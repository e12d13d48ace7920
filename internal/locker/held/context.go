package held

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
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
	return handleContext{handle: h}
}

// baseContext returns the context of this handle, and creates it at the first call. Unlike a
// handleContext, the result neither reads the clock nor carries the handle.
func (h *Handle) baseContext() context.Context {
	h.ctxOnce.Do(func() {
		// Nest has already set the context of a nested handle.
		if h.ctx == nil {
			h.ctx, h.cancel = context.WithCancelCause(h.lock.ctx)
		}
	})
	return h.ctx
}

// handleContext is the context that users get from a handle. Its Err method reads the clock, so it reports an
// expired lock even if the expiry timer is late. The context also carries the handle, so that HandlesIn can find
// it. The underlying context is created on first use, because Do needs a handleContext but seldom calls its methods.
type handleContext struct{ handle *Handle }

// Deadline reports no deadline, because a lock can be extended.
func (handleContext) Deadline() (time.Time, bool) { return time.Time{}, false }

func (c handleContext) Err() error {
	ctx := c.handle.baseContext()
	if ctx.Err() == nil {
		_ = c.handle.lock.expireIfDue()
	}
	return ctx.Err()
}

func (c handleContext) Done() <-chan struct{} { return c.handle.baseContext().Done() }

func (c handleContext) Value(key any) any {
	return ContextValue(c.handle.baseContext(), key, c.handle)
}

// nestedContext is the context of a handle that a Reentrant call has added to a held lock. It ends when the
// embedded context ends. It also has the context values of the Reentrant call.
type nestedContext struct {
	context.Context

	// values is searched before the embedded context. It must come from context.WithoutCancel. Otherwise package
	// context would take it for the parent that cancels this context, because it looks that parent up through
	// Value.
	values context.Context
}

func (c nestedContext) Value(key any) any {
	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}

// handlesKey is the context key for the handles that one Locker holds on one name. The permits of a semaphore have
// a different key than a lock of the same name.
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

// HandlesIn returns the handles of this name from whose contexts ctx is derived, the innermost first. If permit is
// true, it returns the permits of the semaphore of that name instead. Handles that have ended are left out. A call
// with ctx must not wait for one of these locks: it could never succeed, since ctx ends with the lock.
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
		ctx = found[0].baseContext()
		handles = append(handles, slices.DeleteFunc(found, hasEnded)...)
	}
}
