package redlock

import (
	"context"
	"time"
)

// Bootstrap lets a new fleet vote at once, without the quarantine of new nodes. An
// operator calls it once, before the first lock is taken, and thereby confirms that
// nobody holds a lock. Do not call it whenever a service starts: it would end the
// quarantine of nodes that have lost their data.
//
// The nodes get the MaxTTL of this Locker. Their tokens begin a minute ahead of their clocks,
// above any that they gave before they were emptied. If all nodes vote already, Bootstrap does
// nothing.
//
// Bootstrap needs an answer from every node. It returns
//
//   - [ErrNoQuorum] if a node did not answer, or cannot vote, for example because it is a replica. Some
//     nodes may vote already. To finish, call Bootstrap again on the same Locker within half a MaxTTL.
//     Each call confirms anew that nobody holds a lock.
//   - [ErrConfig] if a node has been in use, or has a key that may be a lock. Wait for the quarantine
//     instead, which counts from the first attempt to lock. The nodes then vote by themselves.
//   - [ErrClosed] after Close.
func (l *Locker) Bootstrap(ctx context.Context) error {
	return l.acquirer().Fleet.Bootstrap(ctx)
}

// MaxTTL returns the longest TTL or Lease that the nodes grant, as they last reported it. The
// Locker learns of a change within two seconds. If no node has a MaxTTL yet, the result is the
// Locker's own: see [WithMaxTTL].
func (l *Locker) MaxTTL() time.Duration {
	return l.group().MaxTTL()
}

// SetMaxTTL changes the MaxTTL of the fleet while it works, as `redlock init --max-ttl` does.
// It reports whether any node had a different MaxTTL. Upgrade all clients of a version without
// SetMaxTTL first: with the old MaxTTL they would get no new lock, and could end a quarantine too early.
//
// From then on the nodes grant locks of up to d. Locks that are held stay held, even longer ones. After
// the MaxTTL has been lowered, a restarted node still waits out the old, longer quarantine, until the
// old MaxTTL has passed and no lock with a longer TTL is renewed any more.
//
// SetMaxTTL needs an answer from every node. It returns
//
//   - [ErrNoQuorum] if a node did not answer. The nodes may now have different values, which is safe.
//     Call it again.
//   - [ErrConfig] if d is too short, if the nodes are new (see [Locker.Bootstrap]), or if their clients
//     list another number of nodes.
//   - [ErrClosed] after Close.
func (l *Locker) SetMaxTTL(ctx context.Context, d time.Duration) (changed bool, err error) {
	return l.acquirer().Fleet.SetMaxTTL(ctx, d)
}

// Ready returns nil if a majority of the nodes grants locks now. It is meant for a readiness check
// such as /readyz. Its errors are those of [Locker.TryLock]: [ErrNoQuorum] with a [NodeError] for
// each node that failed, [ErrConfig], [ErrClosed], or an error that matches ctx.Err().
//
// Ready takes and releases a lock on a random name that begins with "redlock:ready:", after the key
// prefix. The Redis user needs access to those keys. In this way Ready finds whatever keeps a lock
// from being granted, such as a missing permission, a full node or a quarantine. Like any first
// lock, it starts the quarantine of new nodes, so call [Locker.Bootstrap] first. Ready does not
// wait behind other calls, and emits none of the events of a lock.
func (l *Locker) Ready(ctx context.Context) error {
	return l.acquirer().Ready(ctx)
}
