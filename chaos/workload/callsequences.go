package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/redlock"
)

// Way identifies the sequence of library calls used to acquire, hold and release a lock.
type Way string

// Supported call sequences.
const (
	// Plain calls Lock and Unlock.
	Plain Way = ""
	// Do calls Locker.Do, which unlocks when its function returns.
	Do Way = "do"
	// Nested acquires a second, reentrant handle and immediately unlocks the outer handle.
	Nested Way = "nested"
	// Called acquires a second, reentrant handle and immediately unlocks it, as a function called by the holder would.
	Called Way = "called"
	// Moved detaches the lock and resumes it by its value, in another process if there is one.
	Moved Way = "moved"
	// Forced is like Plain, but a forced unlock races with Unlock. Only the Lockers of package sim implement the race.
	Forced Way = "forced"
)

// lockWithDo acquires a lock with Locker.Do or one of its variants, in a new goroutine. The callback blocks until the
// returned Held is unlocked or the lock is lost.
func (r Redlock) lockWithDo(ctx context.Context, name string, how How, opts []redlock.LockOption) (Held, error) {
	acquired := make(chan callbackLock, 1)
	released, release := context.WithCancel(context.Background())
	result := make(chan error, 1)
	doCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	// ctx limits only the wait, so the callback stops this cancellation once it has the lock.
	stopCancellation := context.AfterFunc(ctx, cancel)
	run := waitOrTry(how, r.Do, r.TryDo)
	if how.Mode == history.Shared {
		run = waitOrTry(how, r.RDo, r.TryRDo)
	}
	go func() {
		defer cancel()
		defer release()
		defer close(result)
		result <- run(doCtx, name, func(ctx context.Context, lock *redlock.Lock) error {
			if !stopCancellation() {
				return context.Canceled // The cancellation has begun, but ctx may not show it yet.
			}
			acquired <- callbackLock{lock, ctx, release, result}
			select {
			case <-released.Done():
			case <-ctx.Done():
				if !errors.Is(context.Cause(ctx), redlock.ErrClosed) {
					time.Sleep(how.Pause)
					return nil
				}
				<-released.Done() // The holder decides how long it needs to stop.
			}
			if how.MinHold > 0 || how.Lease > 0 {
				// The checks of MinHolds and leases must know of an unconfirmed release, which Do would only log.
				return lock.Unlock(context.WithoutCancel(ctx))
			}
			return nil
		}, opts...)
	}()
	select {
	case d := <-acquired:
		return d, nil
	case err := <-result:
		return nil, err
	}
}

// callbackLock is a lock that a callback of Do holds. Unlock makes the callback return, and waits for the result of Do.
type callbackLock struct {
	*redlock.Lock
	// ctx is the context that Do has passed to the callback.
	ctx     context.Context
	release context.CancelFunc
	// result is closed after Do has returned, so that a second Unlock does not block.
	result <-chan error
}

func (d callbackLock) Context() context.Context { return d.ctx }

func (d callbackLock) Unlock(context.Context) error {
	d.release()
	return <-d.result
}

// reenter acquires a second, reentrant handle for lock. Depending on how.Way, it unlocks one of the two handles and
// returns the other.
func (r Redlock) reenter(ctx context.Context, name string, how How, lock *redlock.Lock) (Held, error) {
	inner, err := r.Locker.Lock(lock.Context(), name, redlock.Reentrant())
	if err == nil && how.Way == Called {
		if err = inner.Unlock(ctx); err == nil {
			return lock, nil
		}
	}
	if unlockErr := lock.Unlock(ctx); err == nil && unlockErr != nil {
		_ = inner.Unlock(ctx)
		err = unlockErr
	}
	if err != nil {
		return nil, fmt.Errorf("acquire reentrant lock: %w", err)
	}
	return inner, nil
}

// ErrDetached is returned when a detached lock could not be resumed. Its keys remain until they expire.
var ErrDetached = errors.New("detached for nothing")

// detachAndResume detaches the lock, and resumes it by its value on the Locker that Heir selects.
func (r Redlock) detachAndResume(ctx context.Context, name string, how How, lock *redlock.Lock, opts []redlock.LockOption) (Held, error) {
	if how.granted != nil {
		*how.granted = time.Now()
	}
	time.Sleep(how.Pause)
	value, err := lock.Detach()
	if err != nil {
		_ = lock.Unlock(ctx)
		return nil, err
	}
	to := r.Locker
	if r.Heir != nil {
		to = r.Heir()
	}
	// Retries pause for at least 20 ms, because a lost quorum takes time to return.
	for pause := how.Pause; ; pause = max(pause, 20*time.Millisecond) {
		time.Sleep(pause)
		lock, err = to.Resume(ctx, name, value, opts...)
		if err == nil {
			return lock, nil
		}
		if ctx.Err() != nil || !errors.Is(err, redlock.ErrNoQuorum) {
			return nil, fmt.Errorf("%w, resume: %w", ErrDetached, err)
		}
		if how.retries != nil {
			*how.retries++
		}
	}
}
