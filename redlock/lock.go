package redlock

import (
	"context"
	"runtime"
	"time"

	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
)

// Lock is an exclusive lock, a shared lock or a permit that has been acquired. It is safe for
// concurrent use, but goroutines that share a Lock or its Context do not exclude each other.
//
// A Lock that is no longer referenced ends: after a garbage collection it is not renewed, and another
// client can take the name at [Lock.Until]. The event [LockForgotten] reports that. To keep a Lock k, even
// for the life of the program, write defer k.Unlock(ctx), or use [Locker.Do]. A [Lock.Context] that is
// still referenced, or whose Done method was called, keeps it too.
//
// A nil or zero Lock, as a mock may return, holds nothing: its methods return [ErrNotHeld] or zero
// values, and its Context has ended. For real locks in tests, see package
// [github.com/quorumlock/redlock/redlocktest].
type Lock struct {
	_ noCopyOrCompare
	//lint:ignore U1000 Package opaque reaches this field through its promoted method.
	handleBox
}

// handleBox holds a pointer, because the contexts of a lock refer to its Handle too. The lock counts as dropped
// when that Handle is garbage, which may be later than the Lock.
type handleBox = opaque.Box[*held.Handle]

// handle returns the implementation of k, or nil if k is nil or zero.
func (k *Lock) handle() *held.Handle { return opaque.Value(k) }

// asLock makes the Lock for a new handle, and passes err through. A nil handle gives a nil Lock.
func asLock(h *held.Handle, err error) (*Lock, error) {
	if h == nil {
		return nil, err
	}
	return opaque.Wrap[Lock](h), err
}

// Context returns a context that ends when the lock is released or lost, when the Locker is closed,
// and at [Lock.Until] at the latest. context.Cause then returns [ErrReleased], [ErrLost] or
// [ErrClosed]. The context has the values of the ctx that was given to Lock, but not its
// cancellation or deadline.
//
// A suspended machine delays timers. After the machine wakes, the Err methods of this context and
// of the Lock are right at the first call. A context derived from this one may end a little later.
func (k *Lock) Context() context.Context {
	return k.handle().Context()
}

// Err returns nil while the lock is held. After that it returns [ErrLost] or [ErrReleased]. If
// Close released the lock, [ErrClosed] is joined to ErrReleased. Err reads the clock and does no
// I/O. Call it before each step that must not happen without the lock.
func (k *Lock) Err() error {
	return k.handle().Err()
}

// Reason is like [Lock.Err], but adds the cause if that is known. For a lost lock the error matches
// [ErrLost], and has a [NodeError] for each node that failed in the last renewal, or did not have
// the lock then.
func (k *Lock) Reason() error {
	return k.handle().Reason()
}

// Name returns the name that was locked.
func (k *Lock) Name() string {
	return k.handle().Name()
}

// Value returns the random value that identifies this holder on the nodes. If the lock has a [Meta]
// text, the value ends with that text.
//
// Any Locker can pass the value to [Locker.Extend] or [Locker.Release].
func (k *Lock) Value() string {
	return k.handle().Value()
}

// Token returns the lock's fencing token, which is greater than the token of every earlier lock on
// this name. Send the token to the store with each write, and let the store refuse a token below
// the largest that it has seen. That stops a holder that was suspended and does not know yet that
// its lock is lost.
//
// With [WithoutFencing] the token is 0. With [WithoutRestartGuard], a later token may be smaller
// after a node has forgotten its counters.
func (k *Lock) Token() uint64 {
	return k.handle().Token()
}

// Until returns the time at which the lock will be lost unless it is renewed or extended. For a
// lost lock, it returns when the lock was lost. The time is on the monotonic clock of this machine:
// compare it with time.Now, and never with a time from another machine.
func (k *Lock) Until() time.Time {
	return k.handle().Until()
}

// Extend asks the nodes to keep the lock for its full TTL from now on. If a majority still has the
// lock, [Lock.Until] moves. Only a [Lease] needs Extend, since other locks renew themselves. If too
// few nodes answer, Extend asks again until ctx ends or the lock is lost. It returns
//
//   - [ErrLost] if the lock's time has run out, or if too few nodes still have the lock. The loss
//     is final.
//   - [ErrReleased] if the lock has been released already.
//
// After any other error the lock is still held, at least until the old Until.
//
// A node in quarantine confirms no extension above the [Locker.MaxTTL]. While Extend waits for such
// an extension, it keeps the lock alive with short ones, which move Until too. So give it a ctx that
// outlasts a quarantine.
func (k *Lock) Extend(ctx context.Context) error {
	return k.handle().Extend(ctx)
}

// ExtendFor is like [Lock.Extend], but asks for the time d in place of the lock's TTL. d applies to
// this one extension. ExtendFor never shortens the time that the lock has left. What [Lease] says of
// locks above 10 s applies here too.
func (k *Lock) ExtendFor(ctx context.Context, d time.Duration) error {
	return k.handle().ExtendFor(ctx, d)
}

// SetMinHold changes the [MinHold] of a lock that is held. d still counts from the acquisition.
// With 0, Unlock frees the name at once, which suits work that has failed and that another host
// should try. All handles of a [Reentrant] lock share one MinHold.
func (k *Lock) SetMinHold(d time.Duration) {
	k.handle().SetMinHold(d)
}

// Downgrade turns an exclusive lock into a shared one. No other writer can get the lock in between,
// and readers that are waiting get it too. The lock gets a new Value, a new Token and a full TTL,
// or keeps the time that it has left if that is longer. The caller must stop writing before the
// call. On a lock that is shared already, Downgrade does nothing. It returns
//
//   - [ErrLost] if no majority agreed in time, or before ctx ended. Others may be reading already,
//     so the lock is not held any more.
//   - [ErrConfig] if the lock has nested handles, is a permit, or is being downgraded. The lock
//     stays as it was.
//   - an error that matches ctx.Err() if ctx had ended before the call. The lock stays as it was.
//
// With best effort on a cluster, Downgrade waits while the hash slot of the lock moves. The lock is
// not renewed meanwhile, and is lost if its validity or ctx ends first.
//
// If Unlock or Close is called during a Downgrade, it releases the lock, and Downgrade returns the
// result of [Lock.Err]. Extend waits for the Downgrade to end, and Detach returns ErrConfig.
func (k *Lock) Downgrade(ctx context.Context) error {
	return k.handle().Downgrade(ctx)
}

// Detach gives the lock up without releasing it: the keys stay on the nodes, and are not renewed.
// Until the time of [Lock.Until], another process can take the lock over by calling [Locker.Resume]
// with the returned value, or pass that to [Locker.Extend] and [Locker.Release]. In this process the lock
// counts as released. Detach returns
//
//   - [ErrLost] or [ErrReleased] if the lock has ended already. There is no value to resume.
//   - [ErrConfig] if the lock has nested handles, is a permit, or is being downgraded. The lock
//     stays as it was.
func (k *Lock) Detach() (value string, err error) {
	return k.handle().Detach()
}

// Unlock releases the lock, and waits until a majority of the nodes has confirmed the release. If
// the lock has several handles (see [Reentrant]), only the last Unlock releases it. While too few
// nodes answer, it waits for them as [WithNodeTimeout] describes, or until ctx ends.
//
// Unlock releases the lock even if ctx has ended. It then waits until every node has answered, or
// has been silent for a node timeout. So you can call Unlock with a ctx that a signal has ended,
// and then exit.
//
// When Unlock returns, the release has been sent to the remaining nodes too. Only a node that has
// yet to answer an earlier request of this Locker gets the release later. [Locker.Close] waits for
// such releases.
//
// Unlock returns
//
//   - [ErrLost] if the lock was lost before the call, so that another client may have held it.
//     Unlock still releases the remaining keys, and waits for the nodes in the same way.
//   - [ErrReleased] if the lock has been released already.
//   - [ErrNotHeld] if k is nil or zero.
//   - [ErrNoQuorum] if no majority confirmed the release, so that the lock may have been lost
//     before the call. The Locker repeats the release in the background until it is closed.
//     [Locker.Shutdown] waits for that, and [Lock.Released] tells whether it has succeeded.
//
// While a [MinHold] lasts, nil means that a majority keeps the name taken for the rest of that
// time. If fewer nodes have confirmed that, the error is ErrNoQuorum. If the lock was lost, no node
// keeps the name taken.
//
// Unlock can take longer if no majority confirms the release. A missing key does not always prove
// that the lock was lost: for example, the node may never have had it, or a Downgrade may be
// replacing it. In such cases Unlock waits for all nodes. It may also ask each node whose key has
// vanished whether it is in quarantine, because it then cannot grant the lock to another client.
// That takes up to one more node timeout for each.
//
// Unlock does not report a loss if the only nodes that could show it do not answer, or have lost
// their data. Use [Lock.Token] to protect writes against that.
func (k *Lock) Unlock(ctx context.Context) error {
	defer runtime.KeepAlive(k)
	return k.handle().Unlock(ctx)
}

// Released asks the nodes whether the lock is gone, so that other clients can take the name unless
// a [MinHold] keeps it taken. Use it, for instance, after an Unlock that was not confirmed.
// Released returns false while the lock is held. It returns [ErrNoQuorum] if too few nodes answered
// to know.
func (k *Lock) Released(ctx context.Context) (bool, error) {
	defer runtime.KeepAlive(k)
	return k.handle().Released(ctx)
}
