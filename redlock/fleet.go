package redlock

import (
	"context"
	"runtime"
	"time"

	"github.com/quorumlock/redlock/internal/locker/fleet"
)

// Bootstrap lets a new fleet vote at once, without the quarantine of new nodes. An
// operator calls it once, before the first lock is taken, and thereby confirms that
// nobody holds a lock. Do not call it whenever a service starts: it would end the
// quarantine of nodes that have lost their data.
//
// Lockers that are open but have not asked for a lock are no obstacle. The time for which they have
// watched the new nodes counts towards the quarantine, if nobody calls Bootstrap.
//
// The nodes get the value of [WithMaxTTL] as their MaxTTL. Without that option they get the Locker's
// TTL if that is from 10 s to a minute, and otherwise 10 s. Their tokens begin a minute ahead of their clocks, above
// any that they gave before they were emptied. If all nodes vote already, Bootstrap does nothing.
//
// Bootstrap needs an answer from every node. It returns
//
//   - [ErrNoQuorum] if a node did not answer, or cannot vote, for example because it is a replica. Some
//     nodes may vote already. To finish, call Bootstrap again on the same Locker within half a MaxTTL.
//     Each call confirms anew that nobody holds a lock.
//   - [ErrConfig] if a node has been in use, or has a key that may be a lock. Wait for the quarantine
//     instead, which the first attempt to lock begins at the latest. The nodes then vote by themselves. Or call
//     [Locker.ForceBootstrap]. If the error says "got the request too late", you may also call Bootstrap again
//     as after ErrNoQuorum.
//   - [ErrClosed] after Close.
func (l *Locker) Bootstrap(ctx context.Context) error {
	defer runtime.KeepAlive(l)
	return l.acquirer().Fleet.Bootstrap(ctx)
}

// ForceBootstrap is [Locker.Bootstrap] for nodes that have other data, or whose quarantine has begun, as
// `redlock init --force` is. It cannot check that such nodes are new. By calling it an operator confirms that
// nobody holds a lock, and that no replaced master still takes writes after a failover. If that is wrong, a
// lock can get two holders.
//
// All nodes get the longest MaxTTL that any of them has. Only if none has one do they get that of Bootstrap.
// Their tokens begin above all their counters, and at least a minute ahead of their clocks. No key of a lock is
// deleted.
//
// ForceBootstrap also ends an outage in which one node is silent, and another gets no copy of the locks above the
// MaxTTL and so waits until those must have expired. It then changes only the waiting nodes whose quarantine is over.
// They get the locks of the nodes that answer. The operator confirms that nobody holds any other lock above the MaxTTL.
//
// Otherwise ForceBootstrap needs an answer from every node. It returns
//
//   - [ErrNoQuorum] if a node did not answer, or cannot vote. Call it again. If the first call has let some
//     nodes vote, the second refuses, and the others vote after their quarantine.
//   - [ErrConfig] if any node votes already, has a lock above the MaxTTL, or has restarted during the call.
//   - [ErrClosed] after Close.
func (l *Locker) ForceBootstrap(ctx context.Context) error {
	defer runtime.KeepAlive(l)
	return fleet.ForceBootstrap(ctx, l.acquirer().Fleet)
}

// MaxTTL returns the longest TTL that a restarted node waits out, as the nodes last reported it. It limits
// no lock: longer ones are copied to such a node from the others. The Locker learns of a change within two
// seconds. If no node has a MaxTTL yet, the result is the one that this Locker would give them: see
// [WithMaxTTL].
func (l *Locker) MaxTTL() time.Duration {
	return l.group().MaxTTL()
}

// SetMaxTTL changes the MaxTTL of the fleet while it works, as `redlock max-ttl` does.
// It reports whether any node had a different MaxTTL.
//
// From then on a restarted node waits for d, and at least 10 s. Locks that are held stay held. After
// the MaxTTL has been lowered, a restarted node still waits out the old, longer quarantine, until the
// old MaxTTL has passed and no lock with a longer TTL is renewed any more. A quarantine that has
// begun gets no shorter.
//
// SetMaxTTL needs an answer from every node. It returns
//
//   - [ErrNoQuorum] if a node did not answer. The nodes may now have different values, which is safe.
//     Call it again.
//   - [ErrConfig] if d is too short, if the nodes are all new or emptied, or if their clients
//     list another number of nodes.
//   - [ErrClosed] after Close.
//
// On miniredis it changes nothing, and returns no error.
func (l *Locker) SetMaxTTL(ctx context.Context, d time.Duration) (changed bool, err error) {
	defer runtime.KeepAlive(l)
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
	defer runtime.KeepAlive(l)
	return l.acquirer().Ready(ctx)
}
