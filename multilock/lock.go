package multilock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/redlock"
)

// Lock represents an acquired multi-lock. It is safe for concurrent use.
type Lock struct{ *heldSet }

func (lock *Lock) isZero() bool { return lock == nil || lock.heldSet == nil }

// Err returns nil while all members are held, and ErrLost or ErrReleased afterwards. It returns ErrClosed as soon as a
// member's Locker begins to close. Err checks the local clock and performs no I/O.
//
// If a member is unlocked individually, Err returns ErrReleased. The other members remain locked until [Lock.Unlock] is
// called, which then returns ErrReleased for the member that was already released.
func (lock *Lock) Err() error {
	if lock.isZero() {
		return redlock.ErrNotHeld
	}
	err := lock.expireIfDue()
	if err == redlock.ErrReleased && context.Cause(lock.lifetime.ctx) == redlock.ErrClosed {
		return errs.Detail(redlock.ErrReleased, redlock.ErrClosed)
	}
	return err
}

// Reason is like [Lock.Err], but also reports which member was lost first and why. See [redlock.Lock.Reason].
func (lock *Lock) Reason() error {
	if err := lock.Err(); err != redlock.ErrLost {
		return err
	}
	lost := lock.lifetime.ending.Load().member
	return errs.Detail(redlock.ErrLost, errors.New(excerpt.Quote(lost.Name())), lost.LossError())
}

// Context returns a context that is cancelled when the multi-lock is released or lost or a member's Locker begins to
// close, and no later than [Lock.Until]. After cancellation, context.Cause returns ErrReleased, ErrLost or ErrClosed.
// The context inherits the values of the context passed to Lock, but not its cancellation or deadline.
//
// To acquire a member again in a nested call to [redlock.Locker.Lock], pass a context derived from this one together
// with [redlock.Reentrant]. A separate goroutine that should wait for a member must use a context that is not derived
// from this one.
func (lock *Lock) Context() context.Context {
	if lock.isZero() {
		return (*redlock.Lock)(nil).Context()
	}
	return setContext{Context: lock.lifetime.ctx, set: lock.heldSet}
}

// Until returns the time at which the multi-lock will be lost unless it is renewed. This is the earliest deadline among
// its members.
func (lock *Lock) Until() time.Time {
	if lock.isZero() {
		return time.Time{}
	}
	until := lock.handles[0].Until()
	for _, member := range lock.handles[1:] {
		if other := member.Until(); other.Before(until) {
			until = other
		}
	}
	return until
}

// Locks returns the individual locks, in the order passed to New or Join. For a Set created by Permits, it returns the
// permits. Use Locks to read their fencing tokens. Unlocking any of them invalidates the multi-lock; see [Lock.Err].
func (lock *Lock) Locks() []*redlock.Lock {
	if lock.isZero() {
		return nil
	}
	lock.publicLocksOnce.Do(lock.makePublicLocks)
	return slices.Clone(lock.publicLocks)
}

// Name returns a comma-separated list of the lock names, in the same order as [Lock.Locks].
func (lock *Lock) Name() string {
	var names []string
	for _, member := range lock.Locks() {
		names = append(names, member.Name())
	}
	return strings.Join(names, ",")
}

// Token returns the highest fencing token of the members. It is greater than the token of every earlier lock with any of
// their names, under the assumptions of [redlock.Lock.Token].
//
// Token returns 0 if the multi-lock spans several Lockers, because each Locker obtains a separate token. Use the
// individual tokens from [Lock.Locks] instead.
func (lock *Lock) Token() uint64 {
	if lock.isZero() {
		return 0
	}
	var token uint64
	for _, member := range lock.handles {
		if member.Lock().Table() != lock.handles[0].Lock().Table() {
			return 0
		}
		token = max(token, member.Token())
	}
	return token
}

// SetMinHold calls [redlock.Lock.SetMinHold] on each member.
func (lock *Lock) SetMinHold(d time.Duration) {
	for _, member := range lock.Locks() {
		member.SetMinHold(d)
	}
}

// Extend calls [redlock.Lock.Extend] on each member.
func (lock *Lock) Extend(ctx context.Context) error {
	return lock.forEachLock(func(member *held.Handle) error { return member.Extend(ctx) })
}

// ExtendFor calls [redlock.Lock.ExtendFor] on each member.
func (lock *Lock) ExtendFor(ctx context.Context, d time.Duration) error {
	return lock.forEachLock(func(member *held.Handle) error { return member.ExtendFor(ctx, d) })
}

// forEachLock calls f for all members concurrently. If the multi-lock is no longer held afterwards, it returns Err.
func (lock *Lock) forEachLock(f func(*held.Handle) error) error {
	if lock.isZero() {
		return redlock.ErrNotHeld
	}
	results := make([]error, len(lock.handles))
	var all sync.WaitGroup
	for i, member := range lock.handles {
		all.Go(func() { results[i] = f(member) })
	}
	all.Wait()
	return cmp.Or(lock.Err(), lock.joinErrors(results))
}

// joinErrors joins the members' errors, prefixing each with its lock name.
func (lock *Lock) joinErrors(results []error) error {
	for i, err := range results {
		if err != nil {
			results[i] = fmt.Errorf("lock %s: %w", excerpt.Quote(lock.handles[i].Name()), err)
		}
	}
	return errs.Join(results...)
}

// Unlock releases all members and waits for confirmation in the same way as [redlock.Lock.Unlock]. It attempts every
// release, even if ctx is already cancelled or another release fails.
//
// Unlock can return the following errors:
//
//   - [redlock.ErrLost] if the multi-lock was lost before the call, meaning that another client may have held one of
//     its locks.
//   - [redlock.ErrReleased] if the multi-lock has already been released.
//   - [redlock.ErrClosed] if a member's Locker has stopped waiting for Unlock, and left that member to expire.
//   - [redlock.ErrNotHeld] if lock is nil or a zero value.
//   - Otherwise, the joined errors of the members that could not be released.
func (lock *Lock) Unlock(ctx context.Context) error {
	defer runtime.KeepAlive(lock)
	if lock.isZero() {
		return redlock.ErrNotHeld
	}
	cause := lock.expireIfDue()
	if cause != redlock.ErrLost && lock.unlocked.Swap(true) {
		return cmp.Or(cause, redlock.ErrReleased)
	}
	lock.lifetime.end(nil, redlock.ErrReleased)
	// If one lock was lost, another goroutine may still be marking the others as lost. Finish that first.
	lock.lifetime.loseAllLocksIfSetIsLost()
	results := held.UnlockAll(ctx, lock.handles)
	if cause == redlock.ErrLost {
		return cause
	}
	return lock.joinErrors(results)
}
