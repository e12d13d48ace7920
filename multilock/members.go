package multilock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/redlock"
)

// heldSet is the state of a set that is held: a handle for each of its locks, and their common lifetime.
type heldSet struct {
	handles  []*held.Handle
	lifetime *lifetime

	// publicLocks has a redlock.Lock for each handle, so that Locks always returns the same pointers. publicLocksOnce
	// makes them at the first call, because many callers never ask.
	publicLocks     []*redlock.Lock
	publicLocksOnce sync.Once

	// unlocked is true once Unlock has been called on a set that was not lost.
	unlocked atomic.Bool
}

// lifetime ends a set when any of its locks ends. Each lock refers to the lifetime, so the lifetime must not
// refer to the handles. Otherwise a dropped handle would never be garbage-collected.
type lifetime struct {
	// ctx ends with the set, and its cause says why.
	ctx     context.Context
	cancel  context.CancelCauseFunc
	locks   []*held.Lock
	endOnce sync.Once

	// endedByLock is the lock that has ended the set, or nil if the set's own Unlock has. It is set before ctx ends.
	endedByLock *held.Lock
}

// newHeldSet ties locks together. The context of the set has the values of ctx.
func newHeldSet(ctx context.Context, handles []*held.Handle) *heldSet {
	t := &lifetime{locks: make([]*held.Lock, len(handles))}
	t.ctx, t.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	for i, h := range handles {
		t.locks[i] = h.Lock()
	}
	onEnd := t.end
	for _, l := range t.locks {
		l.OnEnd(onEnd)
	}
	return &heldSet{handles: handles, lifetime: t}
}

func (s *heldSet) makePublicLocks() {
	s.publicLocks = make([]*redlock.Lock, len(s.handles))
	for i, h := range s.handles {
		s.publicLocks[i] = opaque.Wrap[redlock.Lock](h)
	}
}

// end ends the set. endedBy is the lock whose end caused this, or nil if the set is being unlocked. Only the first
// call counts. If its cause is a loss, all locks of the set are lost. Otherwise the other locks stay held until
// Unlock.
func (t *lifetime) end(endedBy *held.Lock, cause error) {
	first := false
	t.endOnce.Do(func() {
		first = true
		t.endedByLock = endedBy
		t.cancel(cause)
	})
	if first {
		t.loseAllLocksIfSetIsLost()
	}
}

// loseAllLocksIfSetIsLost ends all locks as lost if the set is lost.
func (t *lifetime) loseAllLocksIfSetIsLost() {
	if context.Cause(t.ctx) != redlock.ErrLost {
		return
	}
	for _, l := range t.locks {
		l.Lose(fmt.Errorf("lock %q in the same multi-lock was lost", t.endedByLock.Name()))
	}
}

// expireIfDue ends the set if one of its locks has expired, without waiting for the lock's timer. It returns why
// the set has ended, or nil while all locks are held.
func (s *heldSet) expireIfDue() error {
	if cause := context.Cause(s.lifetime.ctx); cause != nil {
		return cause
	}
	if i := held.FirstEnded(s.handles); i >= 0 {
		cause := s.handles[i].Err()
		if errors.Is(cause, redlock.ErrClosed) {
			cause = redlock.ErrClosed
		}
		s.lifetime.end(s.lifetime.locks[i], cause)
	}
	return context.Cause(s.lifetime.ctx)
}

// setContext is the context of a held set, and behaves like that of a single lock. Err checks the clock for
// expiry. Done keeps the locks from being garbage-collected, so that they stay renewed. Value finds their handles.
type setContext struct {
	context.Context
	set *heldSet
}

func (c setContext) Err() error {
	_ = c.set.expireIfDue()
	return c.Context.Err()
}

func (c setContext) Done() <-chan struct{} {
	for _, h := range c.set.handles {
		h.Pin()
	}
	return c.Context.Done()
}

func (c setContext) Value(key any) any { return held.ContextValue(c.Context, key, c.set.handles...) }
