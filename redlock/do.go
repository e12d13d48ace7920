package redlock

import (
	"context"

	"github.com/quorumlock/redlock/internal/held"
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

// do runs fn under the lock k, unless the call for k has failed with acquireErr.
func do(ctx context.Context, k *Lock, acquireErr error, fn func(ctx context.Context, k *Lock) error) error {
	if acquireErr != nil {
		return acquireErr
	}
	return held.Run(ctx, k, []*held.Handle{k.handle()}, func(ctx context.Context) error { return fn(ctx, k) })
}
