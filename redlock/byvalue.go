package redlock

import (
	"context"
	"runtime"
	"strings"
	"time"
)

// Release releases the lock that has this name and value, for a program that has stored the two in place of
// the [Lock]. It deletes nothing of another holder, so it can be repeated. See [Locker.Extend] for the values
// that it takes. The Locker may repeat the release later, as after a failover, so no other lock may reuse the value.
//
// Release waits for the nodes as [Lock.Unlock] does, works even if ctx has ended, and wakes the waiters. If
// a Lock of this Locker still has the value, that Lock ends with all its handles, as after their Unlock. A Lock of
// another Locker notices only at its next renewal, so do not release the lock of a holder that is still working.
//
// Release returns
//
//   - [ErrLost] if a majority of the nodes does not have the value: the lock has expired, was released before,
//     or never existed. So a second Release returns ErrLost. Any keys that were left are released.
//   - [ErrNoQuorum] if too few nodes answered. The Locker repeats the release in the background for its TTL or the
//     [Locker.MaxTTL], whichever is longer. If the lock lasts longer, call Release until it returns nil or ErrLost.
//   - [ErrConfig] if the name or the value is not valid.
//   - [ErrClosed] after Close.
func (l *Locker) Release(ctx context.Context, name, value string) error {
	defer runtime.KeepAlive(l)
	return l.acquirer().Release(ctx, strings.Clone(name), strings.Clone(value))
}

// Extend keeps the lock that has this name and value for at least ttl from now, and returns until when it is valid,
// on the clock of this machine. It is for a program that has stored name and value in place of the [Lock]. Unlike
// [Locker.Resume], it leaves the value and the token as they are, so any process can call it any number of times.
// Extend starts no renewal, and leaves nothing for Close to release.
//
// Store the value that [Lock.Detach] returns, or the [Lock.Value] of a [Lease]. A Lease that is not detached learns of an
// Extend only if its own Locker makes the call. When it runs out, it leaves its keys on the nodes. It releases them only
//
//   - in its Unlock, at any time.
//   - if its Locker is closed before its Until.
//   - at its Until, if its own Extend or ExtendFor has failed.
//
// The value may be that of an exclusive or a shared lock, but not of a permit. It may also be one that redsync or
// redislock has written, provided that no other lock ever has the same value, and that its 12th byte is not "~".
//
// Extend never shortens a lock, and never brings back one that has ended. So unless this Locker has the Lock, Extend
// does not set the value again on a node that has lost it. What [Lease] says of locks above 10 s applies here too.
// Extend makes one attempt, and returns
//
//   - [ErrLost] if a majority of the nodes does not have the value: the lock has expired, was released, or never
//     existed.
//   - [ErrNoQuorum] if too few nodes answered in time. The lock lasts at least as long as before, and Extend can be
//     tried again. A node in quarantine confirms no ttl above the [Locker.MaxTTL], but does confirm a shorter one.
//   - an error that matches ctx.Err() when ctx ends.
//   - [ErrConfig] if the name, the value or ttl is not valid.
//   - [ErrClosed] after Close.
func (l *Locker) Extend(ctx context.Context, name, value string, ttl time.Duration) (until time.Time, err error) {
	defer runtime.KeepAlive(l)
	return l.acquirer().Extend(ctx, strings.Clone(name), strings.Clone(value), ttl)
}
