package redlock

import (
	"context"

	"github.com/quorumlock/redlock/internal/locker/held"
)

// Do holds the lock on name while fn runs. It waits for the lock as [Locker.Lock] does. If the lock
// is not acquired, fn does not run, and Do returns the error of Lock. Do releases the lock when fn
// returns, panics or calls runtime.Goexit.
//
// The ctx of fn is a child of the caller's ctx, with the same deadline, error and cause. The ctx of
// fn also ends when the lock ends. Its Err is then context.Canceled, and context.Cause says why. fn
// must return when its ctx ends. The end of the caller's ctx does not release the lock before fn
// has returned.
//
// If fn starts a goroutine that should wait for the same lock, give it context.WithoutCancel of the
// caller's ctx, and do not wait for it in fn. With a ctx that descends from that of fn, it gets [ErrHeld]
// while the lock is held.
//
// Do returns the error of fn, except in two cases. In both, another client may have held the lock
// during the last steps of fn.
//
//   - If the lock was lost before fn returned, Do returns [Lock.Reason], which matches [ErrLost].
//     The error of fn is joined to it, unless fn returned nil or only the error of its ctx. The
//     result does not match context.Canceled, so that a loss is not mistaken for a cancelled
//     request.
//   - If [Locker.Close] released the lock, [ErrClosed] is joined to the error of fn.
//
// A release that no majority confirms is logged, and is not an error of Do. The Locker repeats
// it, and a program that exits soon can wait for that with [Locker.Shutdown]. To know that a
// [MinHold] is in place, end fn with
//
//	return k.Unlock(context.WithoutCancel(ctx))
//
// WithoutCancel is needed because Unlock ends the ctx of fn. With that ended ctx, Unlock would wait
// for every node, and an ErrNoQuorum would also match context.Canceled.
func (l *Locker) Do(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.Lock(ctx, name, opts...)
	return runAndUnlock(ctx, k, err, fn)
}

// TryDo is like [Locker.Do], but takes the lock with [Locker.TryLock], so fn does not run if the
// lock is not free. A short fn may still run on several hosts one after the other, even if they
// begin at the same moment. [MinHold] prevents that.
func (l *Locker) TryDo(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.TryLock(ctx, name, opts...)
	return runAndUnlock(ctx, k, err, fn)
}

// RDo is like [Locker.Do], but takes a shared lock with [Locker.RLock], so other readers may run at
// the same time.
func (l *Locker) RDo(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.RLock(ctx, name, opts...)
	return runAndUnlock(ctx, k, err, fn)
}

// TryRDo is like [Locker.Do], but takes a shared lock with [Locker.TryRLock].
func (l *Locker) TryRDo(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.TryRLock(ctx, name, opts...)
	return runAndUnlock(ctx, k, err, fn)
}

// Do is like [Locker.Do], but holds a permit from [Semaphore.Acquire] while fn runs.
func (s *Semaphore) Do(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := s.Acquire(ctx, opts...)
	return runAndUnlock(ctx, k, err, fn)
}

// TryDo is like [Locker.Do], but takes a permit with [Semaphore.TryAcquire], so fn does not run if
// no permit is free.
func (s *Semaphore) TryDo(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := s.TryAcquire(ctx, opts...)
	return runAndUnlock(ctx, k, err, fn)
}

// runAndUnlock runs fn while holding the lock k, and then releases k. If acquireErr is set, do only returns that error.
func runAndUnlock(ctx context.Context, k *Lock, acquireErr error, fn func(ctx context.Context, k *Lock) error) error {
	if acquireErr != nil {
		return acquireErr
	}
	return held.Run(ctx, k, []*held.Handle{k.handle()}, func(ctx context.Context) error { return fn(ctx, k) })
}
