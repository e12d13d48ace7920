package redlock

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Lock is a lock that was acquired. It is safe for concurrent use.
//
// Goroutines that share a Lock or its Context do not exclude each other.
//
// A nil or zero Lock, as a mock may return, holds nothing: its methods return ErrNotHeld or zero
// values, and its Context has ended. For real locks in tests, see package redlocktest.
type Lock struct {
	h      *holding
	made   sync.Once // makes ctx and cancel at the first use: many callers need no context
	ctx    context.Context
	cancel context.CancelCauseFunc // ends the Context of this handle only
	outer  *Lock                   // of a nested Lock: keeps the outer handle from being collected

	dropped  runtime.Cleanup
	kept     atomic.Bool // see keep
	unlocked atomic.Bool // Unlock was called
	outlived atomic.Bool // Unlock was called while other handles were open
}

func (k *Lock) none() bool { return k == nil || k.h == nil }

// newLock makes the handle of a holding. If the handle is garbage-collected without
// Unlock, renewal ends, so that the name does not stay locked for ever. A Context in use
// refers to the handle, and so prevents that.
func newLock(h *holding) *Lock {
	k := &Lock{h: h}
	h.dropped = runtime.AddCleanup(k, (*holding).forgotten, h)
	k.dropped = h.dropped
	return k
}

// nest makes another handle of the lock, for a ctx that descends from its Context. It
// returns nil if the lock is over, or if it is shared and the caller wants to write.
func (k *Lock) nest(ctx context.Context, shared bool) *Lock {
	if !k.h.addHandle(shared) {
		return nil
	}
	inner := &Lock{h: k.h, outer: k}
	end, cancel := context.WithCancelCause(k.h.ctx)
	inner.ctx, inner.cancel = nestedContext{end, context.WithoutCancel(ctx)}, cancel
	inner.dropped = runtime.AddCleanup(inner, (*holding).innerForgotten, k.h)
	return inner
}

// nestedContext ends with one context and has the values of another.
type nestedContext struct {
	context.Context
	values context.Context
}

func (c nestedContext) Value(key any) any {
	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}

// Context has the values of the ctx that was given to Lock, but not its cancellation or
// deadline. It ends when the lock is released, lost or closed, and at Until at the
// latest. context.Cause then returns ErrReleased, ErrLost or ErrClosed.
//
// A suspended machine delays timers. After it wakes, Err of this Context and of the Lock
// are right at the first call. A context derived from this one may end a little later.
func (k *Lock) Context() context.Context {
	if k.none() {
		return notHeld
	}
	return holdingContext{k.own(), k}
}

// notHeld is the Context of a nil or zero Lock.
var notHeld = func() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(ErrNotHeld)
	return ctx
}()

// own is the context of this handle, without its link to the Lock.
func (k *Lock) own() context.Context {
	k.made.Do(func() {
		if k.ctx == nil { // a nested handle already has one
			k.ctx, k.cancel = context.WithCancelCause(k.h.ctx)
		}
	})
	return k.ctx
}

// holdingContext checks the clock in Err, so it is right even if the timer that ends the
// lock is late. It also carries its Lock, see holds.
type holdingContext struct {
	context.Context
	k *Lock
}

func (c holdingContext) Err() error {
	if c.Context.Err() == nil {
		_ = c.k.h.over()
	}
	return c.Context.Err()
}

func (c holdingContext) Done() <-chan struct{} {
	c.k.keep()
	return c.Context.Done()
}

// keep makes the lock outlive its handle. A caller may keep only the Done channel, to hear
// that the lock is lost. The handle is then garbage-collected, which must not end the lock.
func (k *Lock) keep() {
	if k.kept.Swap(true) {
		return
	}
	for at := k; at != nil; at = at.outer {
		at.dropped.Stop()
	}
	runtime.KeepAlive(k) // until then, or Stop would come too late
}

func (c holdingContext) Value(key any) any { return value(c.Context, key, c.k) }

// holdingKey is the key under which a Context carries its locks on a name, or its permits.
type holdingKey struct {
	l      *Locker
	name   string
	permit bool
}

// value is the Value of a Context that carries locks.
func value(ctx context.Context, key any, locks ...*Lock) any {
	if _, ok := key.(holdingKey); ok {
		found := slices.DeleteFunc(slices.Clone(locks), func(k *Lock) bool { return key != holdingKey{k.h.l, k.h.name, k.h.permits > 0} })
		if len(found) > 0 {
			return found
		}
	}
	return ctx.Value(key)
}

// holds returns the locks on a name, or the permits, that ctx descends from, the innermost
// first. Those that were let go do not count. A call that waits for one of them waits for
// itself: ctx ends with the lock.
func (l *Locker) holds(ctx context.Context, name string, permit bool) (held []*Lock) {
	if ctx.Err() != nil {
		return nil // the caller goes on, and finds that ctx has ended
	}
	for {
		found, _ := ctx.Value(holdingKey{l, name, permit}).([]*Lock)
		if found == nil {
			return held
		}
		ctx = found[0].own()
		held = append(held, slices.DeleteFunc(found, func(k *Lock) bool { return k.Err() != nil })...)
	}
}

// Err returns nil while the lock is held. After that it returns ErrLost or ErrReleased;
// if Close released the lock, ErrClosed is joined to ErrReleased. Err reads the clock and
// does no I/O. Call it before each step that must not happen without the lock.
func (k *Lock) Err() error {
	if k.none() {
		return ErrNotHeld
	}
	if k.outlived.Load() {
		return ErrReleased
	}
	err := k.h.over()
	if err == ErrClosed {
		return detail(ErrReleased, ErrClosed)
	}
	return err
}

// Name is the name that was locked.
func (k *Lock) Name() string {
	if k.none() {
		return ""
	}
	return k.h.name
}

// Value is the random value that identifies this holder on the nodes. If the lock has a
// Meta text, the value ends with it.
func (k *Lock) Value() string {
	if k.none() {
		return ""
	}
	return k.h.current().req.Value
}

// Token is the lock's fencing token. It is greater than the token of every earlier lock
// on this name. Send it to the store with each write, and let the store refuse a token
// below the largest that it has seen. That stops a holder that was suspended and does not
// know yet that the lock is lost.
//
// With WithoutFencing it is 0. With WithoutRestartGuard, a later token may be smaller
// after a node has forgotten its counters.
func (k *Lock) Token() uint64 {
	if k.none() {
		return 0
	}
	return k.h.current().token
}

// Until is the time at which the lock is lost unless it is renewed or extended. For a
// lost lock it is the time at which it was lost. It is on the monotonic clock of this
// machine: compare it with time.Now, and never with a time from another machine.
func (k *Lock) Until() time.Time {
	if k.none() {
		return time.Time{}
	}
	_ = k.h.over()
	k.h.mu.Lock()
	defer k.h.mu.Unlock()
	if k.h.state == lost {
		return k.h.lostAt
	}
	return k.h.l.clock.local(k.h.until)
}
