package redlock

import (
	"context"
	"runtime"
	"time"

	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
)

// Lock represents an acquired exclusive lock, shared lock or semaphore permit. It is safe for concurrent use, but does
// not provide mutual exclusion between goroutines that share the same Lock or its Context.
//
// A Lock is renewed until it is unlocked, its Locker is closed or its [MaxHold] limit is reached, even if the application
// no longer refers to it. A [Lease] is not renewed.
//
// A nil or zero-value Lock, such as a mock might return, is not held: its methods return [ErrNotHeld] or zero values,
// and its Context is already cancelled. To use real locks in tests, see package
// [github.com/quorumlock/redlock/redlocktest].
type Lock struct {
	_ noCopyOrCompare
	//lint:ignore U1000 Package opaque reaches this field through its promoted method.
	handleBox
}

// handleBox holds a pointer, because the contexts of a lock refer to its Handle too.
type handleBox = opaque.Box[*held.Handle]

// handle returns the implementation of lock, or nil if lock is nil or zero.
func (lock *Lock) handle() *held.Handle { return opaque.Value(lock) }

// asLock makes the Lock for a new handle, and passes err through. A nil handle gives a nil Lock.
func asLock(h *held.Handle, err error) (*Lock, error) {
	if h == nil {
		return nil, err
	}
	return opaque.Wrap[Lock](h), err
}

// Context returns a context that is cancelled when the lock is released or lost or the Locker is closed, and no later
// than [Lock.Until]. After cancellation, context.Cause returns [ErrReleased], [ErrLost] or [ErrClosed]. The context
// inherits the values of the context passed to Lock, but not its cancellation or deadline.
//
// Suspending the machine delays timers. [Lock.Err] and this context's Err method are accurate as soon as the machine
// resumes, but derived contexts may be cancelled slightly later.
func (lock *Lock) Context() context.Context {
	return lock.handle().Context()
}

// Err returns nil while the lock is held, and [ErrLost] or [ErrReleased] afterwards. It checks the local clock and
// performs no I/O. Call it before each operation that requires the lock.
//
// Err returns [ErrClosed] as soon as the Locker begins to close, and so do Extend, Downgrade and Detach. The holder
// should then stop and call Unlock. Afterwards, the error matches both ErrReleased and ErrClosed.
func (lock *Lock) Err() error {
	return lock.handle().Err()
}

// Reason is like [Lock.Err], but includes the underlying cause if it is known. For a lost lock, the error matches
// [ErrLost] and includes a [NodeError] for each node that failed or was missing the lock during the last renewal.
func (lock *Lock) Reason() error {
	return lock.handle().Reason()
}

// Name returns the name of the lock.
func (lock *Lock) Name() string {
	return lock.handle().Name()
}

// Value returns the random value that identifies this holder on the nodes. Any metadata set with [Meta] appears at the
// end of the value. The value can be passed to [Locker.Extend] or [Locker.Release] on any Locker.
func (lock *Lock) Value() string {
	return lock.handle().Value()
}

// Token returns the lock's fencing token, which is greater than the token of every earlier lock with the same name.
// A data store that rejects any token lower than the highest it has seen blocks writes from a holder that was paused and
// has not yet detected that its lock was lost. Package [github.com/quorumlock/redlock/fence] does this for SQL databases.
//
// Token order relies on [clock assumptions]. A token can be repeated if a node's clock is stepped forward, or set back
// for a restart. The nodes' clocks must also be synchronized, in case a restarted node cannot read the highest token
// from enough other nodes (see [NodeSettled]).
//
// With [WithoutFencing], Token returns 0. With [WithoutRestartGuard], tokens may decrease after a node loses its token
// counters.
//
// [clock assumptions]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#clocks
func (lock *Lock) Token() uint64 {
	return lock.handle().Token()
}

// Until returns the lock's validity deadline: the time at which it will be lost unless it is renewed or extended. If
// the lock has already been lost, Until returns the time of the loss. The result uses the local monotonic clock, so
// compare it with time.Now and never with a timestamp from another machine.
func (lock *Lock) Until() time.Time {
	return lock.handle().Until()
}

// Extend extends the lock to a full TTL from now, and advances [Lock.Until] if a majority of the nodes still store the
// lock. It is only needed for a [Lease], because other locks are renewed automatically. If too few nodes respond,
// Extend retries until ctx is cancelled or the lock is lost.
//
// These errors indicate that the lock is no longer held:
//
//   - [ErrLost] if the lock has expired or too few nodes still store it. A lost lock cannot be recovered.
//   - [ErrReleased] if the lock has already been released.
//
// After any other error, the lock remains held at least until its previous deadline. Once [Locker.Close] has begun,
// Extend returns [ErrClosed], but still extends the lock for as long as Close waits for Unlock.
//
// Quarantined nodes do not confirm extensions longer than [Locker.MaxTTL], so use a context whose timeout is longer
// than a quarantine. While Extend waits for these nodes, it keeps the lock alive with shorter extensions, which also
// advance Until.
func (lock *Lock) Extend(ctx context.Context) error {
	return lock.handle().Extend(ctx)
}

// ExtendFor is like [Lock.Extend], but uses d instead of the lock's TTL for this extension only. It never shortens the
// lock's remaining validity. See [Lease] for the risks of durations above 10 s.
func (lock *Lock) ExtendFor(ctx context.Context, d time.Duration) error {
	return lock.handle().ExtendFor(ctx, d)
}

// SetMinHold changes the [MinHold] duration of a held lock. The duration is still measured from when the lock was
// acquired. Setting it to 0 makes Unlock free the lock immediately, which is useful when a job has failed and another
// host should retry it. The setting is shared by all handles of a [Reentrant] lock.
func (lock *Lock) SetMinHold(d time.Duration) {
	lock.handle().SetMinHold(d)
}

// Downgrade converts an exclusive lock to a shared lock and admits any waiting readers. No other writer can acquire the
// lock during the conversion. The caller must stop writing before calling Downgrade. If the lock is already shared,
// Downgrade does nothing.
//
// The downgraded lock has a new Value and Token. It lasts for a full TTL or its previous remaining time, whichever is
// longer.
//
// Downgrade can return the following errors:
//
//   - [ErrLost] if a quorum did not confirm the conversion in time, or if ctx was cancelled while waiting for
//     confirmation. Other readers may already have been admitted, so the lock is no longer held.
//   - [ErrConfig] if the lock has nested [Reentrant] handles, is a semaphore permit, or is already being downgraded.
//     The lock is unchanged.
//   - An error matching ctx.Err() if ctx was cancelled before the call. The lock is unchanged.
//
// While a downgrade is in progress, Extend waits for it to finish and Detach returns ErrConfig. If Unlock or Close
// is called meanwhile, Downgrade returns the result of [Lock.Err].
//
// In best-effort mode on a Redis Cluster, Downgrade blocks while the lock's hash slot is being migrated. The lock is
// not renewed during this time, and is lost if it expires or ctx is cancelled before the migration completes.
func (lock *Lock) Downgrade(ctx context.Context) error {
	return lock.handle().Downgrade(ctx)
}

// Detach gives up ownership of the lock without releasing it, and returns its value. The keys remain on the nodes but
// are no longer renewed, and this process treats the lock as released. Before the [Lock.Until] deadline, another
// process can take over the lock by passing the value to [Locker.Resume], or manage it with [Locker.Extend] and
// [Locker.Release].
//
// Detach can return the following errors:
//
//   - [ErrLost], [ErrReleased] or [ErrClosed], as reported by [Lock.Err]. No value is returned.
//   - [ErrConfig] if the lock has nested [Reentrant] handles, is a semaphore permit, or is being downgraded. The lock
//     is unchanged.
func (lock *Lock) Detach() (value string, err error) {
	return lock.handle().Detach()
}

// Unlock releases the lock and waits for a majority of the nodes to confirm. If too few nodes respond, it waits as
// described in [WithNodeTimeout], or until ctx is cancelled. A [Reentrant] lock is released only when its last handle
// is unlocked.
//
// Unlock releases the lock even if ctx is already cancelled. In that case, it waits for every node to respond or reach
// the node timeout. It is therefore safe to call Unlock with a context that was cancelled by a signal and then exit.
//
// By the time Unlock returns, the release has been sent to all nodes, except any that have not yet responded to an
// earlier request from this Locker. Those nodes receive it later, and [Locker.Close] waits for the pending releases.
//
// Unlock can return the following errors:
//
//   - [ErrLost] if the lock was lost before the call, meaning that another client may have held it. Unlock still
//     releases any remaining keys and waits for the nodes as usual.
//   - [ErrReleased] if the lock has already been released.
//   - [ErrClosed] if [Locker.Close] has stopped waiting for Unlock. The lock is not released, but left to expire.
//   - [ErrNotHeld] if lock is nil or a zero value.
//   - [ErrNoQuorum] if a quorum did not confirm the release, so the lock may have been lost before the call. The Locker
//     retries in the background until it is closed. Use [Locker.Shutdown] to wait for the retries, or [Lock.Released]
//     to check whether they succeeded.
//
// During a [MinHold] period, a nil error means that a majority of the nodes will keep the lock reserved for the rest of
// the period. If fewer nodes confirm the reservation, Unlock returns ErrNoQuorum. If the lock was lost, no node
// reserves it.
//
// Unlock cannot report a lost lock if the only nodes with evidence of the loss are unreachable or have lost their data.
// Use [Lock.Token] to protect writes in this situation.
//
// Unlock can take longer when a quorum does not confirm the release, because a missing key does not always mean that
// the lock was lost. For example, the node may never have stored the key, or Downgrade may be replacing it. In these
// cases, Unlock waits for all nodes. If the key has disappeared from a node, Unlock may also check whether that node is
// quarantined and therefore cannot grant the lock to another client. Each check adds up to one node timeout.
func (lock *Lock) Unlock(ctx context.Context) error {
	defer runtime.KeepAlive(lock)
	return lock.handle().Unlock(ctx)
}

// Released queries the nodes and reports whether the lock has been removed, meaning that other clients can acquire it
// once any [MinHold] period has elapsed. It is useful after an Unlock that was not confirmed. Released returns false
// while the lock is held, and [ErrNoQuorum] if too few nodes responded to determine the result.
func (lock *Lock) Released(ctx context.Context) (bool, error) {
	defer runtime.KeepAlive(lock)
	return lock.handle().Released(ctx)
}
