package redlock

import (
	"context"
	"errors"

	"github.com/quorumlock/redlock/internal/several"
)

// Do holds the lock on name while fn runs. It waits for the lock as Lock does. The ctx of
// fn is a child of the caller's: it ends together with that, and has its deadline, error and cause.
// It also ends when the lock does: its Err is then context.Canceled, and context.Cause says why.
// fn must return when its ctx ends. The lock is held until it has.
//
// Do returns the error of fn. If the lock was lost before fn returned, Do returns the Reason,
// which matches ErrLost: alone if fn returned nil or only the error of its ctx, and else joined to
// the error of fn. The result then does not match context.Canceled, so that a loss does not pass
// for a cancelled request. If Close released the lock, ErrClosed is joined to the error of fn. In
// both cases another client may have held the lock during the last steps of fn.
//
// A release that no majority confirms is logged, and is not an error of Do. To know that a MinHold
// is in place, end fn with
//
//	return k.Unlock(context.WithoutCancel(ctx))
//
// Unlock ends the ctx of fn. Given that ctx itself, it would wait for every node, and ErrNoQuorum
// would also match context.Canceled.
//
// If the lock was not acquired, fn does not run, and Do returns the error of Lock. Do
// also releases the lock if fn panics or calls runtime.Goexit.
func (l *Locker) Do(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.Lock(ctx, name, opts...)
	return do(ctx, k, err, fn)
}

// TryDo is Do with TryLock: fn does not run if the lock is not free. Several hosts can run a
// short fn one after the other, also if they begin at the same moment: see MinHold.
func (l *Locker) TryDo(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.TryLock(ctx, name, opts...)
	return do(ctx, k, err, fn)
}

// RDo is Do with RLock: other readers may run at the same time.
func (l *Locker) RDo(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.RLock(ctx, name, opts...)
	return do(ctx, k, err, fn)
}

// TryRDo is Do with TryRLock.
func (l *Locker) TryRDo(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.TryRLock(ctx, name, opts...)
	return do(ctx, k, err, fn)
}

// Do is [Locker.Do] with Acquire: it holds a permit while fn runs.
func (s *Semaphore) Do(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := s.Acquire(ctx, opts...)
	return do(ctx, k, err, fn)
}

// TryDo is [Locker.Do] with TryAcquire.
func (s *Semaphore) TryDo(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := s.TryAcquire(ctx, opts...)
	return do(ctx, k, err, fn)
}

// do runs fn under k, unless the call for k has failed with err.
func do(ctx context.Context, k *Lock, err error, fn func(ctx context.Context, k *Lock) error) error {
	if err != nil {
		return err
	}
	return run(ctx, k, []*Lock{k}, func(ctx context.Context) error { return fn(ctx, k) })
}

// run runs fn under a lock or a set, and then releases that. locks are the members of k.
func run(ctx context.Context, k several.Held, locks []*Lock, fn func(context.Context) error) (err error) {
	work, stop := newWorkContext(ctx, k.Context(), locks)
	defer func() {
		stop()
		// The release does not depend on ctx: node timeouts limit it. A release
		// that was not confirmed is repeated in the background.
		switch unlock := k.Unlock(context.WithoutCancel(ctx)); {
		case unlock == ErrLost:
			err = withLoss(work, err, k.Reason())
		case errors.Is(unlock, ErrLost):
			err = withLoss(work, err, unlock)
		case errors.Is(unlock, ErrClosed):
			err = errors.Join(err, unlock)
		case unlock != nil && !errors.Is(unlock, ErrReleased): // fn may have unlocked it
			locks[0].h.l.cfg.log.WarnContext(ctx, "redlock: release not confirmed", "name", k.Name(), "error", unlock)
		}
	}()
	return fn(work)
}

// withLoss is the error of a Do whose lock was lost, if its function has returned err. work is the
// ctx of that function.
func withLoss(work context.Context, err, reason error) error {
	switch {
	case err == nil, err == work.Err(), err == context.Canceled, err == ErrLost: // nothing but the end of its ctx
		return reason
	case errors.Is(err, context.Canceled): // as a driver returns it, with words of its own
		err = uncancelled{err}
	}
	return errors.Join(err, reason)
}

// uncancelled matches all that its error does, except context.Canceled.
type uncancelled struct{ error }

func (u uncancelled) Is(target error) bool {
	return target != context.Canceled && errors.Is(u.error, target)
}

func (u uncancelled) As(target any) bool { return errors.As(u.error, target) }
