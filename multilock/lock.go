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

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/redlock"
)

// Lock is a Set that is held. It is safe for concurrent use.
//
// A Lock that is no longer referenced ends, as a [redlock.Lock] does. Keep it with defer k.Unlock(ctx), or
// use [Set.Do]. A Context that is still in use keeps it too.
type Lock struct{ *heldSet }

func (k *Lock) isZero() bool { return k == nil || k.heldSet == nil }

// Err returns nil while all names are held. After that it returns ErrLost or ErrReleased;
// if the Close of a Locker released the set, ErrClosed is joined to ErrReleased. Err
// reads the clock and does no I/O.
//
// If one name is unlocked through its own Lock, the set ends with ErrReleased. The other
// names stay locked until Unlock, which then returns ErrReleased for that one.
func (k *Lock) Err() error {
	if k.isZero() {
		return redlock.ErrNotHeld
	}
	err := k.expireIfDue()
	if err == redlock.ErrClosed {
		return errs.Detail(redlock.ErrReleased, err)
	}
	return err
}

// Reason returns Err with the cause, for the name that was lost first. See
// [redlock.Lock.Reason].
func (k *Lock) Reason() error {
	if err := k.Err(); err != redlock.ErrLost {
		return err
	}
	lost := k.lifetime.endedByLock
	return errs.Detail(redlock.ErrLost, fmt.Errorf("%q", lost.Name()), lost.LossError())
}

// Context has the values of the ctx that was given to Lock, but not its cancellation or
// deadline. It ends when the set is over, and at Until at the latest. context.Cause then
// returns ErrReleased, ErrLost or ErrClosed.
//
// A goroutine that should wait for a name of the set needs a ctx that does not descend from this one.
// A nested call of [redlock.Locker.Lock] needs one that does, and [redlock.Reentrant].
func (k *Lock) Context() context.Context {
	if k.isZero() {
		return (*redlock.Lock)(nil).Context()
	}
	return setContext{Context: k.lifetime.ctx, set: k.heldSet}
}

// Until is the time at which the set is lost unless it is renewed: the earliest Until of
// its names.
func (k *Lock) Until() time.Time {
	if k.isZero() {
		return time.Time{}
	}
	until := k.handles[0].Until()
	for _, lock := range k.handles[1:] {
		if other := lock.Until(); other.Before(until) {
			until = other
		}
	}
	return until
}

// Locks returns the lock on each name, in the order of New or Join, or the permits. Use
// it to read their tokens. To unlock one of them ends the set, see Err.
func (k *Lock) Locks() []*redlock.Lock {
	if k.isZero() {
		return nil
	}
	k.publicLocksOnce.Do(k.makePublicLocks)
	return slices.Clone(k.publicLocks)
}

// Name returns the names, in the order of Locks, separated by commas.
func (k *Lock) Name() string {
	var names []string
	for _, lock := range k.Locks() {
		names = append(names, lock.Name())
	}
	return strings.Join(names, ",")
}

// Token is the fencing token that all names of a Locker share. It is greater than that of
// every earlier lock on any of them. With several Lockers it is the largest of their
// tokens, which is of no use for fencing: take the tokens of Locks.
func (k *Lock) Token() uint64 {
	var token uint64
	for _, lock := range k.Locks() {
		token = max(token, lock.Token())
	}
	return token
}

// SetMinHold calls [redlock.Lock.SetMinHold] for each name.
func (k *Lock) SetMinHold(d time.Duration) {
	for _, lock := range k.Locks() {
		lock.SetMinHold(d)
	}
}

// Extend calls [redlock.Lock.Extend] for each name.
func (k *Lock) Extend(ctx context.Context) error {
	return k.forEachLock(func(lock *held.Handle) error { return lock.Extend(ctx) })
}

// ExtendFor calls [redlock.Lock.ExtendFor] for each name.
func (k *Lock) ExtendFor(ctx context.Context, d time.Duration) error {
	return k.forEachLock(func(lock *held.Handle) error { return lock.ExtendFor(ctx, d) })
}

// forEachLock calls f for all locks concurrently. If the set has ended afterwards, the error is its Err.
func (k *Lock) forEachLock(f func(*held.Handle) error) error {
	if k.isZero() {
		return redlock.ErrNotHeld
	}
	results := make([]error, len(k.handles))
	var all sync.WaitGroup
	for i, lock := range k.handles {
		all.Go(func() { results[i] = f(lock) })
	}
	all.Wait()
	return cmp.Or(k.Err(), k.joinErrors(results))
}

// joinErrors makes one error from the result of each lock, and names the lock in each.
func (k *Lock) joinErrors(results []error) error {
	for i, err := range results {
		if err != nil {
			results[i] = fmt.Errorf("%q: %w", k.handles[i].Name(), err)
		}
	}
	return errors.Join(results...)
}

// Unlock releases all names. It starts every release, even if ctx has ended or another
// release fails. It waits for the confirmations as redlock.Lock.Unlock does.
//
// ErrLost: the set was lost before, and another client may have held one of the names.
// ErrReleased: the set was released before. ErrNotHeld: k is nil or zero. Any other error joins
// the errors of the names that could not be released, see [redlock.Lock.Unlock].
func (k *Lock) Unlock(ctx context.Context) error {
	defer runtime.KeepAlive(k)
	if k.isZero() {
		return redlock.ErrNotHeld
	}
	cause := k.expireIfDue()
	if cause != redlock.ErrLost && k.unlocked.Swap(true) {
		return redlock.ErrReleased
	}
	k.lifetime.end(nil, redlock.ErrReleased)
	// If one lock was lost, another goroutine may still be marking the others as lost. Finish that first.
	k.lifetime.loseAllLocksIfSetIsLost()
	results := held.UnlockAll(ctx, k.handles)
	if cause == redlock.ErrLost {
		return cause
	}
	return k.joinErrors(results)
}
