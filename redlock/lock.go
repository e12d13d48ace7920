package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/held"
)

// Lock is a lock that was acquired. It is safe for concurrent use.
//
// Goroutines that share a Lock or its Context do not exclude each other.
//
// A nil or zero Lock, as a mock may return, holds nothing: its methods return ErrNotHeld or zero
// values, and its Context has ended. For real locks in tests, see package redlocktest.
type Lock held.Handle

// handle returns the same lock as the type that implements its methods.
func (k *Lock) handle() *held.Handle { return (*held.Handle)(k) }

// asLock converts the results of an acquisition for the user.
func asLock(h *held.Handle, err error) (*Lock, error) { return (*Lock)(h), err }

// Context has the values of the ctx that was given to Lock, but not its cancellation or
// deadline. It ends when the lock is released, lost or closed, and at Until at the
// latest. context.Cause then returns ErrReleased, ErrLost or ErrClosed.
//
// A suspended machine delays timers. After it wakes, Err of this Context and of the Lock
// are right at the first call. A context derived from this one may end a little later.
func (k *Lock) Context() context.Context {
	return k.handle().Context()
}

// Err returns nil while the lock is held. After that it returns ErrLost or ErrReleased;
// if Close released the lock, ErrClosed is joined to ErrReleased. Err reads the clock and
// does no I/O. Call it before each step that must not happen without the lock.
func (k *Lock) Err() error {
	return k.handle().Err()
}

// Reason returns Err with the cause, if the cause is known. For a lost lock the error
// matches ErrLost, and has a NodeError for each node that failed in the last renewal, or
// did not have the lock then.
func (k *Lock) Reason() error {
	return k.handle().Reason()
}

// Name is the name that was locked.
func (k *Lock) Name() string {
	return k.handle().Name()
}

// Value is the random value that identifies this holder on the nodes. If the lock has a
// Meta text, the value ends with it.
func (k *Lock) Value() string {
	return k.handle().Value()
}

// Token is the lock's fencing token. It is greater than the token of every earlier lock
// on this name. Send it to the store with each write, and let the store refuse a token
// below the largest that it has seen. That stops a holder that was suspended and does not
// know yet that the lock is lost.
//
// With WithoutFencing it is 0. With WithoutRestartGuard, a later token may be smaller
// after a node has forgotten its counters.
func (k *Lock) Token() uint64 {
	return k.handle().Token()
}

// Until is the time at which the lock is lost unless it is renewed or extended. For a
// lost lock it is the time at which it was lost. It is on the monotonic clock of this
// machine: compare it with time.Now, and never with a time from another machine.
func (k *Lock) Until() time.Time {
	return k.handle().Until()
}

// Extend renews the lock now: it asks the nodes for the full TTL. If a majority still has
// the lock, Until moves. Only a Lease needs this; other locks renew themselves. If too
// few nodes answer, Extend asks again until ctx ends or the lock is lost.
//
// ErrLost: the lock is lost, because its time ran out or too few nodes still have it.
// This is final. ErrReleased: the lock was released before. After any other error the
// lock is held as before, with the old Until.
func (k *Lock) Extend(ctx context.Context) error {
	return k.handle().Extend(ctx)
}

// ExtendFor is Extend for a time d from now on, in place of the lock's TTL. It applies
// once. d must not exceed the MaxTTL. ExtendFor never shortens the time that the lock has
// left.
func (k *Lock) ExtendFor(ctx context.Context, d time.Duration) error {
	return k.handle().ExtendFor(ctx, d)
}

// SetMinHold changes the MinHold of a lock that is held; d still counts from the acquisition. With 0,
// Unlock frees the name at once: for work that has failed, say, and that another host should try.
// The handles of a Reentrant lock have one MinHold together.
func (k *Lock) SetMinHold(d time.Duration) {
	k.handle().SetMinHold(d)
}

// Downgrade turns an exclusive lock into a shared one. No other writer can get the lock
// in between, and readers that wait get it too. The lock gets a new Value, a new Token
// and a full TTL, or the time that it has left if that is more. The caller must stop writing
// before the call. On a lock that is shared already, Downgrade does nothing.
//
// ErrLost: no majority agreed in time, or before ctx ended. Others may read already, so
// the lock is not held any more. ErrConfig: the lock has nested handles, is a permit, or
// is being downgraded; it stays as it was. If ctx had ended before the call, the error
// matches ctx.Err(), and the lock stays as it was too.
//
// While Downgrade is under way, Unlock and Close release the lock, and Downgrade returns
// what Err does then. Extend waits for its end. Detach returns ErrConfig.
func (k *Lock) Downgrade(ctx context.Context) error {
	return k.handle().Downgrade(ctx)
}

// Detach gives the lock up without releasing it: the keys stay on the nodes, and are not
// renewed. Another process can take the lock over by calling Resume with the returned
// value, until the Until of the lock. In this process the lock counts as released.
// ErrLost and ErrReleased: the lock was over before, and there is no value to resume.
// ErrConfig: the lock has nested handles, is a permit, or is being downgraded; it stays as
// it was.
func (k *Lock) Detach() (value string, err error) {
	return k.handle().Detach()
}

// Unlock releases the lock, and waits until a majority of the nodes confirms that. It
// does so even if ctx has ended: it then waits until every node has answered, or has been
// silent for a node timeout. So you can call Unlock with a ctx that a signal has ended, and then
// exit. If the lock has several handles (Reentrant), only the last Unlock releases it.
//
// When Unlock returns, the release has left for the other nodes too. Only a node that has
// yet to answer an earlier request of this Locker gets it later, which Close waits for.
//
// ErrLost: the lock was lost before, and another client may have held it. Unlock releases what
// is left of it, and waits for that in the same way. ErrReleased: the lock was released before.
// ErrNotHeld: k is nil or zero. ErrNoQuorum: no majority confirmed the release, so the lock may
// have been lost before. The Locker repeats the release in the background; on a node that stays
// out of reach, the key expires with its TTL.
//
// While a MinHold lasts, nil means that a majority keeps the name for the rest of that time.
// If fewer nodes have confirmed that, the error is ErrNoQuorum. If the lock was lost, no node keeps it.
//
// If the lock was won without some nodes or is being downgraded, and no majority confirms the
// release, Unlock waits for all nodes. It then asks those that lost the key whether they were
// emptied, which may take another node timeout each. A loss that only a silent or emptied node
// could show goes unnoticed.
func (k *Lock) Unlock(ctx context.Context) error {
	return k.handle().Unlock(ctx)
}

// Released asks the nodes whether other clients can take the lock now, but for a MinHold. Use it
// after an Unlock that was not confirmed, for instance. Released returns false while the lock is
// held. ErrNoQuorum: too few nodes answered to know.
func (k *Lock) Released(ctx context.Context) (bool, error) {
	return k.handle().Released(ctx)
}
