package redlock

import (
	"context"

	"github.com/quorumlock/redlock/internal/locker/held"
)

// Do acquires the named lock, calls fn, and releases the lock when fn returns, panics or calls runtime.Goexit. It waits
// for the lock in the same way as [Locker.Lock]. If the lock cannot be acquired, Do returns the error from Lock without
// calling fn.
//
// The context passed to fn is derived from ctx and inherits its deadline, error and cause. It is also cancelled if the
// lock is lost or released or the Locker begins to close. Its Err method then returns context.Canceled, and
// context.Cause reports the reason.
//
// fn must return when its context is cancelled. Cancelling ctx does not release the lock until fn has returned.
//
// Do normally returns the error from fn. There are two exceptions:
//
//   - If the lock was lost before fn returned, Do returns [Lock.Reason], which matches [ErrLost]. It is joined with the
//     error from fn, unless fn returned nil or just its context's error. The result does not match context.Canceled, so
//     a lost lock cannot be mistaken for a cancelled request.
//   - If the Locker began to close before fn returned, Do returns the error from fn joined with [ErrClosed], because fn
//     may have stopped early.
//
// If fn acquires another lock, [ErrHeld] or [ErrNoQuorum] may come from that nested call, after part of fn has run.
// Two calls deadlock if each holds the lock that the other waits for, because renewal keeps both locks alive. To avoid
// this, acquire the locks together with package multilock, which requires distinct names.
//
// If fn starts a goroutine that should wait for the same lock, pass it context.WithoutCancel of the context given to
// Do, and do not wait for the goroutine inside fn. While the lock is held, an attempt to acquire it with a context
// derived from fn's context fails with [ErrHeld].
//
// If a quorum does not confirm the release, Do logs the failure instead of returning it, and the Locker retries in the
// background. An application that is about to exit can wait for the retries with [Locker.Shutdown]. To verify that a
// [MinHold] has taken effect, release the lock explicitly at the end of fn:
//
//	return lock.Unlock(context.WithoutCancel(ctx))
//
// WithoutCancel is necessary because Unlock cancels fn's context. If Unlock were called with fn's context, it would
// wait for every node, and an ErrNoQuorum error would also match context.Canceled.
func (l *Locker) Do(ctx context.Context, name string, fn func(ctx context.Context, lock *Lock) error, opts ...LockOption) error {
	lock, err := l.Lock(ctx, name, opts...)
	return runAndUnlock(ctx, lock, err, fn)
}

// TryDo is like [Locker.Do], but acquires the lock with [Locker.TryLock], so fn is not called if the lock is
// unavailable. If fn finishes quickly, several hosts that call TryDo at the same time may still run it one after
// another. Use [MinHold] to prevent this.
func (l *Locker) TryDo(ctx context.Context, name string, fn func(ctx context.Context, lock *Lock) error, opts ...LockOption) error {
	lock, err := l.TryLock(ctx, name, opts...)
	return runAndUnlock(ctx, lock, err, fn)
}

// RDo is like [Locker.Do], but acquires a shared lock with [Locker.RLock], so other readers may run concurrently.
func (l *Locker) RDo(ctx context.Context, name string, fn func(ctx context.Context, lock *Lock) error, opts ...LockOption) error {
	lock, err := l.RLock(ctx, name, opts...)
	return runAndUnlock(ctx, lock, err, fn)
}

// TryRDo is like [Locker.Do], but acquires a shared lock with [Locker.TryRLock].
func (l *Locker) TryRDo(ctx context.Context, name string, fn func(ctx context.Context, lock *Lock) error, opts ...LockOption) error {
	lock, err := l.TryRLock(ctx, name, opts...)
	return runAndUnlock(ctx, lock, err, fn)
}

// Do is like [Locker.Do], but acquires a permit with [Semaphore.Acquire] and holds it while fn runs.
func (s *Semaphore) Do(ctx context.Context, fn func(ctx context.Context, lock *Lock) error, opts ...LockOption) error {
	lock, err := s.Acquire(ctx, opts...)
	return runAndUnlock(ctx, lock, err, fn)
}

// TryDo is like [Locker.Do], but acquires a permit with [Semaphore.TryAcquire], so fn is not called if no permit is
// available.
func (s *Semaphore) TryDo(ctx context.Context, fn func(ctx context.Context, lock *Lock) error, opts ...LockOption) error {
	lock, err := s.TryAcquire(ctx, opts...)
	return runAndUnlock(ctx, lock, err, fn)
}

// runAndUnlock runs fn while holding lock, and then releases it. If acquireErr is set, it only returns that error.
func runAndUnlock(ctx context.Context, lock *Lock, acquireErr error, fn func(ctx context.Context, lock *Lock) error) error {
	if acquireErr != nil {
		return acquireErr
	}
	return held.Run(ctx, lock, []*held.Handle{lock.handle()}, func(ctx context.Context) error { return fn(ctx, lock) })
}
