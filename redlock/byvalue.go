package redlock

import (
	"context"
	"runtime"
	"strings"
	"time"
)

// Release releases the lock with the given name and value. It is intended for applications that store the name and
// value instead of keeping the [Lock]. See [Locker.Extend] for the accepted values.
//
// Release never deletes another holder's lock, so it is safe to retry. The Locker may also repeat the release later,
// for example after a failover, so the value must never be reused for another lock.
//
// Like [Lock.Unlock], Release waits for the nodes to confirm, works even if ctx is already cancelled, and notifies
// waiters. If this Locker holds a Lock with the given value, that Lock and all its handles behave as if they had been
// unlocked. A Lock held through another Locker does not detect the release until its next renewal, so do not release a
// lock whose holder is still working.
//
// Release can return the following errors:
//
//   - [ErrLost] if the value is missing from a majority of the nodes because the lock has expired, was already
//     released, or never existed. A second Release therefore returns ErrLost. Any remaining keys are still released.
//   - [ErrNoQuorum] if too few nodes responded. The release is retried in the background for the Locker's TTL or
//     [Locker.MaxTTL], whichever is longer. If the lock would outlast this period, call Release until it returns nil or
//     ErrLost.
//   - [ErrConfig] if the name or value is invalid. A value is limited to 64 MiB.
//   - [ErrClosed] if the Locker has been closed.
func (l *Locker) Release(ctx context.Context, name, value string) error {
	defer runtime.KeepAlive(l)
	return l.acquirer().Release(ctx, strings.Clone(name), strings.Clone(value))
}

// Extend extends the lock with the given name and value so that it lasts at least ttl from now, and returns its
// validity deadline according to the local clock. It is intended for applications that store the name and value instead
// of keeping the [Lock]. Use the value returned by [Lock.Detach], or the [Lock.Value] of a [Lease].
//
// Unlike [Locker.Resume], Extend preserves the value and the fencing token, so any process can call it any number of
// times. It does not start automatic renewal.
//
// Extend never shortens a lock, and does not recreate a lock that has expired or been released. For this reason, Extend
// restores a missing key on a node only if this Locker holds the Lock. See [Lease] for the risks of durations above
// 10 s.
//
// Discard the value before you release the lock. A failover or a restart from older data can undo the release, and
// Extend can then succeed while another client holds the lock.
//
// Extend makes a single attempt and can return the following errors:
//
//   - [ErrLost] if the value is missing from a majority of the nodes because the lock has expired, was released, or
//     never existed.
//   - [ErrNoQuorum] if too few nodes responded in time. The lock lasts at least as long as it did before, and the call
//     can be retried. Quarantined nodes confirm an extension only if ttl does not exceed [Locker.MaxTTL].
//   - An error matching ctx.Err() if ctx is cancelled.
//   - [ErrConfig] if the name, value or ttl is invalid. A value is limited to 64 MiB.
//   - [ErrClosed] if the Locker has been closed.
//
// The value can belong to an exclusive or shared lock, but not to a semaphore permit. Values written by redsync or
// redislock are also accepted, provided that the value is never used for another lock and its 12th byte is not "~".
//
// If the lock was acquired with [Lease] and has not been detached, the original Lock is unaware of extensions made
// through other Lockers. The keys are therefore left on the nodes when the original Lock expires. The original Lock
// releases them only if [Lock.Unlock] is called, or if it expires after a failed call to [Lock.Extend] or
// [Lock.ExtendFor]. If it has a [MinHold], closing its Locker can also shorten the keys to that hold.
func (l *Locker) Extend(ctx context.Context, name, value string, ttl time.Duration) (until time.Time, err error) {
	defer runtime.KeepAlive(l)
	return l.acquirer().Extend(ctx, strings.Clone(name), strings.Clone(value), ttl)
}
