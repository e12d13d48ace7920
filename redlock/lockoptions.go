package redlock

import (
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/locker/settings"
)

// LockOption configures an individual lock.
type LockOption func(*lockConfig)

// lockConfig is the struct that a LockOption modifies. settings.ApplyLockOptions requires it to have only this field.
type lockConfig struct{ settings.Lock }

// Lease acquires the lock for a fixed duration d instead of the TTL, and disables automatic renewal. The duration can
// be as short as 10 ms, but must be longer than a round trip to the nodes.
//
// A lock that lasts more than 10 s is at risk of being granted to a second client if every node that stores it loses
// its data, for example when a single Redis server restarts without persistence. See "Restarts" in the package
// documentation.
func Lease(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.Lease = d
		c.LeaseGiven = true
	}
}

// TTL sets the time to live of this lock, overriding [WithTTL]. The lock is renewed at intervals of about d/3. See
// [Lease] for the risks of durations above 10 s.
func TTL(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.TTL = d
		c.TTLGiven = true
	}
}

// MaxHold stops renewing the lock once it has been held for d. The lock is then lost at [Lock.Until], at most one TTL
// later. On Linux, d includes any time that the machine spends suspended.
func MaxHold(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.MaxHold = d
		c.MaxHoldGiven = true
	}
}

// MinHold keeps the lock reserved until d has elapsed since it was acquired, even if it is unlocked earlier.
// Use it to ensure that a short job runs on only one host when several hosts start it at about the same time. The
// duration may exceed the TTL. On Linux, it includes any time that the machine spends suspended.
//
// Unlock does not block until d has elapsed. The caller gives up the lock as usual, and the nodes that store it refuse
// new acquisitions for the remaining time, even after the process exits. Unlock returns nil only if a quorum has
// confirmed this reservation. [Locker.ForceUnlock] removes the reservation.
//
// The reservation is sent to the nodes only when a held lock is released or its Locker is closed, so MinHold has no
// effect in these cases:
//
//   - The holder crashes.
//   - The lock is lost, for example because its [Lease] or [MaxHold] expires.
//   - The lock is detached with [Lock.Detach]. [Locker.Resume] does not inherit the MinHold.
//   - A multi-lock fails to acquire all of its locks.
//
// If the remaining time exceeds the MaxTTL (10 s by default), Unlock uses a second round trip to register the
// reservation. Clients then copy it to restarted nodes, so it survives a rolling restart without persistence. This
// protection requires the restart guard and a quorum at the time of the release. A release that is retried after an
// outage or failover still creates the reservation, but restarts can remove it early.
//
// Unlike a long [Lease], a reservation never keeps a restarted node from voting. It can therefore end early if a node
// loses its data and gets no copy, because no responding node has the reservation or no running client may access its key.
//
// If releasing a multi-lock reveals that one of its locks was lost, Unlock frees all of its locks immediately.
func MinHold(d time.Duration) LockOption {
	return func(c *lockConfig) { c.MinHold = d }
}

// Reentrant allows a holder to acquire the same lock again in a nested call. If this Locker already holds the lock and
// the call's context is derived from the lock's Context, Lock immediately returns another handle (a *Lock) to the same
// lock. This includes contexts derived with context.WithoutCancel. Unlock each handle once. The lock is released when
// the last handle is unlocked.
//
// Use Reentrant only for nested calls. In a separate goroutine, it would allow that goroutine to run concurrently with
// the holder. To make the goroutine wait for the lock, pass it a context that is not derived from the lock: either
// context.Background, or context.WithoutCancel of a context created before the lock was acquired.
//
// A reentrant RLock under an exclusive lock returns a handle to the exclusive lock, so other readers remain blocked
// until all handles are unlocked. A reentrant Lock under a shared lock returns ErrHeld.
func Reentrant() LockOption {
	return func(c *lockConfig) { c.Reentrant = true }
}

// Fair enables first-in, first-out ordering: all waiters that use Fair acquire the lock in arrival order, as measured
// by the nodes' clocks. Without it, a new caller may acquire a just-released lock ahead of the queue, until the first
// waiter has been waiting for 50 ms. Ordering requires pub/sub, and does not apply to calls that are only a few round
// trips apart.
//
// Fair costs nothing while the lock is free, unless the call has less than three node timeouts left. With waiters, it
// limits the throughput of a semaphore shared by several Lockers to roughly one acquisition per round trip. A multi-lock
// that uses Fair reserves its available locks for much longer while it waits; see package multilock.
//
// A waiter that crashes or is partitioned from the nodes loses its place in the queue after 30% of the TTL or 3 s,
// whichever is shorter. In a long or overloaded queue, a waiter can also lose its place a few round trips before it is
// expected to give up, because it would be unlikely to acquire the lock in time.
func Fair() LockOption {
	return func(c *lockConfig) { c.Fair = true }
}

// Wait limits how long a call waits for a lock, in addition to any deadline on its context. As long as a majority of
// the nodes respond, the call returns at most one round trip after d has elapsed. However, the first attempt always
// runs to completion, regardless of how long it takes. The call waits for an unresponsive node for up to d or the node
// timeout, whichever is longer.
//
// If d is 0, [Locker.Lock] behaves like [Locker.TryLock]: it makes a single attempt and retries only to resolve a tie.
//
// TryLock and the other Try methods never wait for the current holder. For these methods, d only limits the time spent
// waiting for unresponsive nodes, and 0 imposes no additional limit.
func Wait(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.Wait = d
		c.WaitGiven = true
	}
}

// WaitForNodes makes a non-blocking call retry for up to d while no quorum is available, for example during a
// quarantine, restart or failover. The call also retries after an unresolved tie, and returns [ErrNoQuorum] once d has
// elapsed. It still returns [ErrHeld] immediately if the lock is held, and does not retry errors that require operator
// action.
//
// The option applies to [Locker.TryLock], the other Try methods, and any call with a [Wait] of 0. Blocking calls
// already wait for a quorum and ignore it. See [FailOnNoQuorum] for the opposite behaviour.
//
// When WaitForNodes is combined with [MinHold], two additional rules ensure that only one of several waiting hosts runs
// a job:
//
//   - If the call waited for a quarantine to end, its MinHold is raised to at least 4 s, because other hosts detect the
//     end of the quarantine slightly later.
//   - The call must acquire the lock within half of its MinHold, including any increase. This time is measured from the
//     start of the call, or from the last time that the call found quarantined nodes. If the nodes are unreachable for
//     longer and recover without a quarantine, the call returns ErrNoQuorum, because another host may have run the job
//     in the meantime.
//
// The job can still run twice if a majority of the nodes restart after one host acquires the lock and before another
// host requests it.
func WaitForNodes(d time.Duration) LockOption {
	return func(c *lockConfig) { c.WaitForNodes = d }
}

// FailOnNoQuorum makes a blocking call fail fast when no quorum is available, for example during an outage, failover or
// quarantine. The call returns [ErrNoQuorum] as soon as [Locker.TryLock] would, but continues to wait in situations
// where TryLock would return [ErrHeld] or [ErrOverloaded]. After ErrNoQuorum, another client may hold the lock, so
// proceed without it only if the work can safely run twice.
//
// The option has no effect on non-blocking calls such as TryLock, or on the lock once it is acquired. Combining it with
// [WaitForNodes] results in [ErrConfig].
//
// Unresponsive nodes are subject to the same timeouts as in TryLock; see [WithNodeTimeout]. A call that is waiting for
// a holder or is queued behind other calls may detect an outage up to one second later than TryLock. To maintain this
// bound, the [WithRetry] backoff is capped at one second.
//
// A [Fair] call may be served out of order if the nodes recover just as it is about to fail. A multi-lock that spans
// several Lockers detects an outage only on the Locker that it is currently waiting for.
func FailOnNoQuorum() LockOption {
	return func(c *lockConfig) { c.FailOnNoQuorum = true }
}

// Meta attaches metadata, such as a hostname or job ID, that is reported by [Locker.Inspect]. The metadata is stored on
// the nodes as part of the lock's value, so keep it short. The limit is 1024 bytes. Meta overrides the Locker's
// [WithMeta], even if s is empty.
func Meta(s string) LockOption {
	text := strings.Clone(s) // Some web frameworks reuse the memory behind their strings.
	return func(c *lockConfig) {
		c.Meta = text
		c.MetaGiven = true
	}
}
