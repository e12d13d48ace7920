package workload

import (
	"context"
	"strings"

	"github.com/quorumlock/redlock/chaos/history"
)

const longLockSuffix = "/longttl"

// LongLock derives the name of a long lock (a lock whose TTL is above MaxTTL) from an ordinary lock name. Long locks
// use separate names so that ordinary locks can be checked against the time bounds for their shorter TTL.
func LongLock(name string) string { return name + longLockSuffix }

// IsLongLock reports whether name was returned by [LongLock] or is a semaphore name derived from its result.
func IsLongLock(name string) bool { return strings.Contains(name, longLockSuffix) }

// makeLongLock changes a round to acquire a long lock: a lease, a renewed lock, or a short lease that is then extended.
// Most long locks are held over several quarantines, while the other clients contend for them.
func (c *Client) makeLongLock(round *roundPlan) {
	round.name = strings.TrimSuffix(round.name, renewedSuffix)
	// The round does not update the store, because an update times out after four TTLs and the hold may last longer.
	round.modify = false
	round.MaxHold = 0
	round.Lease = 0
	if c.Leases {
		round.Lease = c.LongTTL
		// The hold is long enough for other clients to queue up. It is short enough that a partitioned waiter reaches
		// the head of the queue before its entry expires.
		round.hold = c.Dice.Between(c.TTL/25, c.TTL/10)
		if c.Routine && c.oneIn(2) {
			// No lease is granted during a quarantine, so a lease must outlast the quarantine to be released during
			// the catch-up.
			round.hold = c.Dice.Between(c.TTL*11/10, c.TTL*13/10)
		}
		return
	}
	mayExtend := round.Mode == history.Exclusive && round.Way == Plain && len(round.With) == 0
	switch n := c.Dice.IntN(6); {
	case n == 0 && mayExtend:
		round.Lease = c.TTL
		round.extendsToLongTTL = true
	case n < 4:
		round.Lease = c.Dice.Between((c.TTL+c.LongTTL)/2, c.LongTTL)
	default:
		round.TTL = c.LongTTL
	}
	if !c.oneIn(3) {
		round.hold = c.Dice.Between(c.LongTTL/4, c.LongTTL*5/4)
	}
	if round.TTL > 0 && c.Routine {
		// An outage and its quarantine can only make a lock expire if the lock is held throughout both.
		round.hold *= 4
	}
}

// extendToLongTTL holds the lock for a while and then extends it for LongTTL. Errors are ignored, because lock.Until
// and lock.Err show the result.
func (c *Client) extendToLongTTL(ctx context.Context, lock Held) {
	c.holdFor(ctx, lock, c.Dice.Upto(c.TTL/2))
	callCtx, stop := context.WithTimeout(ctx, c.TTL)
	defer stop()
	if e, ok := unwrap(lock).(extender); ok {
		_ = e.ExtendFor(callCtx, c.LongTTL)
	}
}
