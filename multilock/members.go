package multilock

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/redlock"
)

// heldSet is the state of an acquired multi-lock: a handle for each member, and their shared lifetime.
type heldSet struct {
	handles  []*held.Handle
	lifetime *lifetime

	// publicLocks has a redlock.Lock for each handle, so that Locks always returns the same pointers. publicLocksOnce
	// creates them on the first call, because many callers never need them.
	publicLocks     []*redlock.Lock
	publicLocksOnce sync.Once

	// unlocked is true once Unlock has been called on a set that was not lost.
	unlocked atomic.Bool
}

// lifetime invalidates a multi-lock when any member is lost or released.
type lifetime struct {
	// ctx is cancelled when the multi-lock ends, or earlier if a member's Locker begins to close.
	ctx    context.Context
	cancel context.CancelCauseFunc
	locks  []*held.Lock

	// ending is nil while all members are held.
	ending atomic.Pointer[ending]
}

// ending says why a multi-lock is no longer held.
type ending struct {
	cause error
	// member is the lock that was lost or released first, or nil if the multi-lock's Unlock came first.
	member *held.Lock
}

// newHeldSet combines locks into a multi-lock, whose context inherits the values of ctx.
func newHeldSet(ctx context.Context, handles []*held.Handle) *heldSet {
	t := &lifetime{locks: make([]*held.Lock, len(handles))}
	t.ctx, t.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	for i, h := range handles {
		t.locks[i] = h.Lock()
	}
	onCancel := t.end
	for _, l := range t.locks {
		l.OnCancel(onCancel)
	}
	return &heldSet{handles: handles, lifetime: t}
}

func (s *heldSet) makePublicLocks() {
	s.publicLocks = make([]*redlock.Lock, len(s.handles))
	for i, h := range s.handles {
		s.publicLocks[i] = opaque.Wrap[redlock.Lock](h)
	}
}

// end invalidates the multi-lock. endedBy is the member that was lost or released, or nil when called by Unlock. Only
// the first call has an effect. If cause is ErrLost, all members are marked as lost. Otherwise the other members stay
// held until Unlock.
func (t *lifetime) end(endedBy *held.Lock, cause error) {
	if cause == redlock.ErrClosed {
		t.cancel(cause) // Close has only interrupted the member, which can still be lost or released.
		return
	}
	isFirst := t.ending.CompareAndSwap(nil, &ending{cause: cause, member: endedBy})
	t.cancel(t.ending.Load().cause)
	if isFirst {
		t.loseAllLocksIfSetIsLost()
	}
}

// loseAllLocksIfSetIsLost marks all members as lost if the multi-lock has ended by a loss.
func (t *lifetime) loseAllLocksIfSetIsLost() {
	end := t.ending.Load()
	if end.cause != redlock.ErrLost {
		return
	}
	for _, l := range t.locks {
		l.Lose(fmt.Errorf("lock %s in the same multi-lock was lost", excerpt.Quote(end.member.Name())))
	}
}

// expireIfDue invalidates the multi-lock if a member has expired, without waiting for the member's timer. It returns
// the reason why the holder must stop, or nil if it may continue.
func (s *heldSet) expireIfDue() error {
	t := s.lifetime
	if t.ctx.Err() == nil {
		i := held.FirstEnded(s.handles)
		if i < 0 {
			return nil
		}
		t.end(t.locks[i], s.handles[i].Err())
	}
	if end := t.ending.Load(); end != nil {
		return end.cause
	}
	return redlock.ErrClosed
}

// setContext is the context of a multi-lock, and behaves like a single lock's context. Err checks the clock for
// expiry. Value finds their handles.
type setContext struct {
	context.Context
	set *heldSet
}

func (c setContext) Err() error {
	_ = c.set.expireIfDue()
	return c.Context.Err()
}

func (c setContext) Value(key any) any { return held.ContextValue(c.Context, key, c.set.handles...) }
