package redlock

import (
	"context"
	"strings"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/opaque"
)

// Semaphore lets a limited number of holders in at a time. It is safe
// for concurrent use. It has no state of its own and needs no Close: make one with
// [Locker.Semaphore] where you use it.
//
// Each permit is a lock of its own, on one of k slots, and needs a majority of the nodes.
// So k permits never have more than k holders, whatever the nodes do. (If each node
// counted holders by itself, too many would get in: three nodes with room for one more
// may give it to three different clients.) A permit behaves like any [Lock]: it renews
// itself, ends at Until, and is released by Unlock. If its holder dies, the permit is
// free again after its TTL.
//
// The token of a permit is greater than that of every permit that was held before its
// acquisition began, in any slot. Do not compare the tokens of permits that are held at
// the same time.
//
// The number of permits may be changed at any time, even while others use the old number.
// There are never more holders than the largest number in use. After a reduction, permits
// above the new number stay held until they are released.
type Semaphore struct {
	//lint:ignore U1000 Package opaque reaches this field through its promoted method.
	semaphoreBox
}

type semaphoreBox = opaque.Box[acquire.Semaphore]

// semaphore returns the implementation of s, or nil if s is nil.
func (s *Semaphore) semaphore() *acquire.Semaphore { return opaque.Pointer(s) }

// MaxPermits is the largest number of permits of a Semaphore: 10,000.
const MaxPermits = acquire.MaxPermits

// Semaphore makes a Semaphore on name, with 1 to [MaxPermits] permits. It is independent of a lock
// on the same name: they do not exclude each other. A wrong name or number is reported by
// Acquire and TryAcquire, with ErrConfig.
func (l *Locker) Semaphore(name string, permits int) *Semaphore {
	return opaque.Wrap[Semaphore](l.acquirer().Semaphore(strings.Clone(name), permits))
}

// Acquire takes a permit, and waits for one if necessary. It accepts the options of [Locker.Lock]
// except [Reentrant], and returns the same errors. It returns [ErrHeld] at once if ctx descends
// from the Contexts of all permits, because the call would wait for itself. A goroutine that should
// wait for its turn needs a ctx that does not come from a permit: see [Locker.Lock].
//
// Waiters are served in the order of their arrival. Without [Fair], a call may overtake one that
// arrived up to 50 ms and a few round trips earlier.
//
// A [Lock] that is no longer referenced ends. Keep it with defer k.Unlock(ctx), or use [Semaphore.Do].
func (s *Semaphore) Acquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	return asLock(s.semaphore().Acquire(ctx, settings.ApplyLockOptions(opts)))
}

// TryAcquire takes a permit if one is free. The option [Wait] only limits how long it waits for
// silent nodes. If TryAcquire gets no permit, it returns
//
//   - [ErrHeld] if no permit is free, or if other calls were quicker.
//   - [ErrNoQuorum] if too few nodes answered.
//
// TryAcquire needs one round trip to find a free slot, and another to take it. It skips the first
// if this Locker has just released a permit. In a semaphore with more than 100 permits, an expired
// permit may go unnoticed for up to a second. Clients that try for the last permit at the same
// moment break their tie as in [Locker.TryLock]. A call that loses its slot to another one tries the
// other free slots, unless waiters need them.
//
// A [Lock] that is no longer referenced ends. Keep it with defer k.Unlock(ctx), or use [Semaphore.TryDo].
func (s *Semaphore) TryAcquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	return asLock(s.semaphore().TryAcquire(ctx, settings.ApplyLockOptions(opts)))
}
