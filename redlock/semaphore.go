package redlock

import (
	"context"
	"strings"

	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/opaque"
)

// Semaphore is a distributed counting semaphore that limits the number of concurrent holders. It is safe for concurrent
// use. A Semaphore is stateless and does not need to be closed, so you can create one with [Locker.Semaphore] wherever
// it is needed.
//
// A permit behaves like any other [Lock]: it is renewed automatically, is valid until [Lock.Until], and is released
// with Unlock. If its holder crashes, the permit becomes available again after its TTL.
//
// A semaphore with n permits consists of n slots, each of which is a separate lock that requires a quorum. There are
// therefore never more than n holders, under the same [assumptions] that apply to an exclusive lock. Counting holders
// separately on each node would admit too many, because three nodes could each grant their last permit to a different
// client.
//
// A new permit's fencing token is greater than the token of every permit, in any slot, that was held before the new
// permit was requested. Do not compare the tokens of permits that are held concurrently.
//
// The permit count can be changed at any time, even while other clients still use the previous count. The number of
// holders never exceeds the highest count in use. After the count is reduced, excess permits remain held until they are
// released.
//
// [assumptions]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#assumptions
type Semaphore struct {
	//lint:ignore U1000 Package opaque reaches this field through its promoted method.
	semaphoreBox
}

type semaphoreBox = opaque.Box[acquire.Semaphore]

// semaphore returns the implementation of s, or nil if s is nil.
func (s *Semaphore) semaphore() *acquire.Semaphore { return opaque.Pointer(s) }

// MaxPermits is the maximum number of permits in a Semaphore (10,000).
const MaxPermits = limits.Permits

// Semaphore returns a semaphore with the given name and number of permits, which must be between 1 and [MaxPermits]. If
// either argument is invalid, Acquire and TryAcquire return ErrConfig. A semaphore and a lock with the same name are
// independent and do not block each other.
func (l *Locker) Semaphore(name string, permits int) *Semaphore {
	return opaque.Wrap[Semaphore](l.acquirer().Semaphore(strings.Clone(name), permits))
}

// Acquire acquires a permit, blocking until one is available. It accepts the same options as [Locker.Lock], except for
// [Reentrant], and returns the same errors.
//
// Waiters are served in arrival order. Without [Fair], a caller may be served ahead of a waiter that arrived up to
// 50 ms (plus a few round trips) earlier. Under overload, waiters with little time left are served last; see "Waiting"
// in the package documentation.
//
// If the caller already holds every permit and ctx is derived from all of their contexts, Acquire returns [ErrHeld]
// immediately, because the call would deadlock. A separate goroutine that should wait for a permit must use a context
// that is not derived from a permit; see [Locker.Lock].
func (s *Semaphore) Acquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	return asLock(s.semaphore().Acquire(ctx, settings.ApplyLockOptions(opts)))
}

// TryAcquire acquires a permit if one is available. The [Wait] option only limits how long it waits for unresponsive
// nodes.
//
// If a permit cannot be acquired, TryAcquire returns:
//
//   - [ErrHeld] if every permit is held, on its way to a waiter, or acquired by another caller first.
//   - [ErrNoQuorum] if too few nodes responded.
//
// TryAcquire first requests a permit that is probably free, which takes one round trip. If that permit is held,
// TryAcquire finds the free ones, and tries those unless they are needed for queued waiters. Ties for the last
// permit are resolved as in [Locker.TryLock]. In a semaphore with more than 100 permits, it may take up to one second to
// detect that a permit has expired.
func (s *Semaphore) TryAcquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	return asLock(s.semaphore().TryAcquire(ctx, settings.ApplyLockOptions(opts)))
}
