package redlock

import (
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/locker/settings"
)

// LockOption is an option of one lock.
type LockOption func(*lockConfig)

// lockConfig is the struct that a LockOption modifies. settings.ApplyLockOptions requires it to have only this field.
type lockConfig struct{ settings.Lock }

// Lease gives the lock a fixed length d, in place of the TTL. The lock does not renew
// itself. d may be as short as 10 ms, but must outlast a round trip to the nodes.
//
// A lock above 10 s is at risk if every node that has it loses it, as one Redis without persistence
// does in a restart; see "Restarts" in the package documentation.
func Lease(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.Lease = d
		c.LeaseGiven = true
	}
}

// TTL sets the TTL of this lock, in place of the one from WithTTL. The lock is renewed
// about every third of d. What [Lease] says of locks above 10 s applies here too.
func TTL(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.TTL = d
		c.TTLGiven = true
	}
}

// MaxHold stops the renewal of a lock when d has passed since it was acquired. The lock is then
// lost at its [Lock.Until], at most a TTL later. On Linux, d includes the time for which the
// machine was suspended.
func MaxHold(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.MaxHold = d
		c.MaxHoldGiven = true
	}
}

// MinHold keeps the name taken until d after the lock was acquired, even if Unlock or Close comes
// earlier. So a short job that several hosts try at about the same time runs on only one of them. d
// may exceed the TTL. On Linux, d includes the time for which the machine was suspended.
//
// Unlock does not wait for d to pass. It ends the lock as usual, and the nodes that have the lock
// keep the name taken for the rest of the time, even after the program has exited. Unlock returns
// nil only if a majority has confirmed that. [Locker.ForceUnlock] ends the hold.
//
// If the remaining time exceeds the MaxTTL, 10 s by default, Unlock takes a second round trip to
// register the hold like a long [Lease]. A restarted node then gets a copy from the others, so the
// hold survives a rolling restart without persistence. It is lost if all nodes lose their data.
//
// That protection needs the restart guard, and a quorum at the time of the release. A release that is
// retried after an outage or a failover still leaves the hold, but restarts can end it early.
//
// The nodes learn of the MinHold only when a held lock is released. So it has no effect if
//
//   - the holder dies.
//   - the lock is lost, as at the end of a [Lease] or [MaxHold].
//   - the lock is given up with [Lock.Detach]. [Locker.Resume] does not inherit the MinHold.
//   - a call of package multilock fails to get its whole set.
//
// The release of a set may reveal that one of its names was lost. The set's Unlock then frees all
// names at once, but [Locker.Close] leaves the other names taken until d has passed.
func MinHold(d time.Duration) LockOption {
	return func(c *lockConfig) { c.MinHold = d }
}

// Reentrant is only for a nested call, in which a holder locks the same name again. A goroutine that
// should wait for its turn needs a ctx that does not come from the lock: context.Background, or
// context.WithoutCancel of a ctx from before the lock. With Reentrant it would run beside the holder.
//
// If ctx descends from the Context of a lock that this Locker holds on the name, even through
// context.WithoutCancel, Lock returns another handle of that lock at once. Unlock each handle once; the
// last one releases the lock.
//
// RLock inside an exclusive lock gives a handle of that lock, so nobody else can read
// until all handles are unlocked. Lock inside a shared lock returns ErrHeld.
func Reentrant() LockOption {
	return func(c *lockConfig) { c.Reentrant = true }
}

// Fair serves all waiters that use Fair in the order of their arrival, by the clocks of the nodes.
// Without Fair, a newcomer may take the lock in the moment between two holders, until the first
// waiter has waited for 50 ms. Fair costs one more round trip when nobody waits. It limits a
// semaphore that several Lockers share to about three grants in four round trips. A set with Fair
// keeps its free names from later callers for much longer: see package multilock.
//
// A waiter whose process has died or is cut off loses its place after three tenths of the
// TTL, and after 3 s at the latest. There is no order if the Locker cannot use pub/sub.
func Fair() LockOption {
	return func(c *lockConfig) { c.Fair = true }
}

// Wait limits how long a call waits for its lock, in addition to its ctx. With 0, [Locker.Lock]
// makes one round, and more only to break a tie, as [Locker.TryLock] does. Otherwise, while a
// majority of the nodes answers, the call ends at most one round trip after d. The exception is the
// call's first attempt, which always runs to its decision, however long that takes. A silent node
// gets d, or the node timeout if that is longer.
//
// TryLock and the other Try calls never wait for a holder. There, d limits only the wait for silent
// nodes, and 0 sets no limit of its own.
func Wait(d time.Duration) LockOption {
	return func(c *lockConfig) {
		c.Wait = d
		c.WaitGiven = true
	}
}

// WaitForNodes lets a try go on for up to d while too few nodes vote, as during a quarantine, a
// restart or a failover. A try is [Locker.TryLock] or another Try call, or any call with a [Wait] of
// 0. It still returns [ErrHeld] at once if somebody has the lock, and it does not wait for a fault
// that an operator must correct. After d the error is [ErrNoQuorum]. Other calls wait for the nodes
// anyway, and ignore this option. For the opposite, see [FailOnNoQuorum].
//
// The try also goes on after a tie that it could not settle.
//
// With [MinHold], a job that several hosts wait for runs on only one of them:
//
//   - A call that has waited out a quarantine gets a MinHold of at least 4 s, since the other hosts
//     notice the end a little later.
//   - A call takes the lock only within half of that MinHold after it began, or after it last found
//     nodes in quarantine. If the nodes are out of its reach for longer and come back without a
//     quarantine, it returns ErrNoQuorum: another host may have run the job meanwhile.
//
// The job can still run twice if most nodes restart after one host has taken the lock, and before
// another has asked for it.
func WaitForNodes(d time.Duration) LockOption {
	return func(c *lockConfig) { c.WaitForNodes = d }
}

// FailOnNoQuorum lets a call wait for a holder, but not for the nodes. The call returns
// [ErrNoQuorum] as soon as [Locker.TryLock] would, as during an outage, a failover or a quarantine.
// Another client may hold the lock then, so go on without it only if the work may run twice.
//
// Silent nodes get as long as in a try; see [WithNodeTimeout]. A call that waits for a holder, or
// behind other calls, may notice an outage a second later than a try. To keep that limit, the pauses
// of [WithRetry] last at most a second. The call goes on waiting while a try would return [ErrHeld]
// or [ErrOverloaded]. A [Fair] call may overtake others if the nodes come back just as it is about
// to give up. A set of several Lockers notices an outage only at the one where it waits.
//
// The option has no effect on a try, or on the lock once it is held. Together with [WaitForNodes]
// it gives [ErrConfig].
func FailOnNoQuorum() LockOption {
	return func(c *lockConfig) { c.FailOnNoQuorum = true }
}

// Meta attaches a text that [Locker.Inspect] shows, such as a host name or a job number. The text
// is part of the lock's value on the nodes, so keep it short. The limit is 1024 bytes.
func Meta(s string) LockOption {
	text := strings.Clone(s) // Some web frameworks reuse the memory behind their strings.
	return func(c *lockConfig) { c.Meta = text }
}
