package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/redlock"
)

// Way is how a lock is taken, kept and let go of.
type Way string

// The ways.
const (
	Plain  Way = ""       // Lock and Unlock
	Do     Way = "do"     // Do, which unlocks when its function returns
	Nested Way = "nested" // a handle that is taken with the context of another one, which leaves at once
	Called Way = "called" // … and which stays, as a function's caller does
	Moved  Way = "moved"  // detached, and resumed by its value, by another process where there is one
)

// do has the lock held by a function that returns when it is unlocked, or over.
func (r Redlock) do(ctx context.Context, name string, how How, opts []redlock.LockOption) (Held, error) {
	got, d := make(chan done, 1), done{leave: make(chan struct{}), over: make(chan error, 1)}
	all, end := context.WithCancel(context.WithoutCancel(ctx))
	holds := context.AfterFunc(ctx, end) // which is for the wait alone
	run := either(how, r.Do, r.TryDo)
	if how.Mode == history.Shared {
		run = either(how, r.RDo, r.TryRDo)
	}
	go func() {
		defer end()
		d.over <- run(all, name, func(ctx context.Context, k *redlock.Lock) error {
			if !holds() {
				return ctx.Err()
			}
			got <- done{k, ctx, d.leave, d.over}
			select {
			case <-d.leave:
				if how.MinHold > 0 || how.Lease > 0 { // Their checks must know of an unconfirmed release, which Do only logs.
					return k.Unlock(context.WithoutCancel(ctx))
				}
			case <-ctx.Done():
				time.Sleep(how.Pause)
			}
			return nil
		}, opts...)
	}()
	select {
	case d := <-got:
		return d, nil
	case err := <-d.over:
		return nil, err
	}
}

// done is a lock that Do has taken.
type done struct {
	*redlock.Lock
	ctx   context.Context // of the function
	leave chan struct{}
	over  chan error
}

func (d done) Context() context.Context { return d.ctx }

func (d done) Unlock(context.Context) error {
	close(d.leave)
	return <-d.over
}

// nest takes a second handle, and has one of them leave: the lock is held by the other
// from here on.
func (r Redlock) nest(ctx context.Context, name string, how How, k *redlock.Lock) (Held, error) {
	inner, err := r.Locker.Lock(k.Context(), name, redlock.Reentrant())
	if err == nil && how.Way == Called {
		if err = inner.Unlock(ctx); err == nil {
			return k, nil
		}
	}
	if left := k.Unlock(ctx); err == nil && left != nil {
		_ = inner.Unlock(ctx)
		err = left
	}
	if err != nil {
		return nil, fmt.Errorf("nest: %w", err)
	}
	return inner, nil
}

// ErrDetached is of a lock that was detached, and that nobody could resume: it goes when
// its time is up.
var ErrDetached = errors.New("detached for nothing")

// move detaches the lock, and has it taken over by its value.
func (r Redlock) move(ctx context.Context, name string, how How, k *redlock.Lock, opts []redlock.LockOption) (Held, error) {
	if how.granted != nil {
		*how.granted = time.Now()
	}
	time.Sleep(how.Pause)
	value, err := k.Detach()
	if err != nil {
		_ = k.Unlock(ctx)
		return nil, err
	}
	to := r.Locker
	if r.Heir != nil {
		to = r.Heir()
	}
	for pause := how.Pause; ; pause = max(pause, 20*time.Millisecond) { // a quorum is not back at once
		time.Sleep(pause)
		k, err = to.Resume(ctx, name, value, opts...)
		if err == nil {
			return k, nil
		}
		if ctx.Err() != nil || !errors.Is(err, redlock.ErrNoQuorum) {
			return nil, fmt.Errorf("%w, resume: %w", ErrDetached, err)
		}
		if how.retries != nil {
			*how.retries++
		}
	}
}
