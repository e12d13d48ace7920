package multilock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/several"
	"github.com/quorumlock/redlock/redlock"
)

// held is a set of locks that are held as one.
type held struct {
	locks    []*redlock.Lock
	fate     *fate
	unlocked atomic.Bool
}

// fate ends a set when one of its locks ends. Each lock refers to it, so it must not refer to
// the handles: otherwise a dropped handle would never be collected.
type fate struct {
	ctx     context.Context // its cause says why the set is over
	cancel  context.CancelCauseFunc
	members []several.Member
	once    sync.Once
	first   several.Member // the lock that ended the set; set before ctx ends
}

func tie(ctx context.Context, locks []*redlock.Lock) *fate {
	f := &fate{members: make([]several.Member, len(locks))}
	f.ctx, f.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	for i, k := range locks {
		f.members[i] = core.Member(k)
	}
	end := f.end
	for _, m := range f.members {
		m.OnEnd(end)
	}
	return f
}

// end ends the set; only the first reason counts. If it is a loss, all locks are lost.
// Otherwise the other locks stay held until Unlock.
func (f *fate) end(m several.Member, why error) {
	first := false
	f.once.Do(func() {
		first, f.first = true, m
		f.cancel(why)
	})
	if first {
		f.loseAll()
	}
}

// loseAll ends all locks, if the set is lost.
func (f *fate) loseAll() {
	if context.Cause(f.ctx) == redlock.ErrLost {
		for _, m := range f.members {
			m.Lose(fmt.Errorf("%q was lost, which was locked together with it", f.first.Name()))
		}
	}
}

// over returns why the set is over, or nil while all locks are held. It checks the clock
// itself, since a timer may be late.
func (h *held) over() error {
	if why := context.Cause(h.fate.ctx); why != nil {
		return why
	}
	if i := core.FirstOver(h.locks); i >= 0 {
		why := h.locks[i].Err()
		if errors.Is(why, redlock.ErrClosed) {
			why = redlock.ErrClosed
		}
		h.fate.end(h.fate.members[i], why)
	}
	return context.Cause(h.fate.ctx)
}

// setContext is to a set what the Context of a redlock.Lock is to that.
type setContext struct {
	context.Context
	set *held
}

func (c setContext) Err() error {
	_ = c.set.over()
	return c.Context.Err()
}

func (c setContext) Done() <-chan struct{} {
	for _, k := range c.set.locks {
		core.Keep(k)
	}
	return c.Context.Done()
}

func (c setContext) Value(key any) any { return core.Value(c.Context, key, c.set.locks) }
