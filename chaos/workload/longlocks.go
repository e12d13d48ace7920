package workload

import (
	"context"
	"strings"

	"github.com/quorumlock/redlock/chaos/history"
)

const longLockSuffix = "/longttl"

// LongLock is the name beside another on which long locks are taken. They have names of their own, so that
// the other names can be judged by the bounds of their short TTL.
func LongLock(name string) string { return name + longLockSuffix }

// IsLongLock says whether a name is from LongLock, or is the semaphore of such a name.
func IsLongLock(name string) bool { return strings.Contains(name, longLockSuffix) }

// lengthen makes a long lock of what the client has drawn: a lease, a renewed lock, or a short lease that
// is then extended. Most are held over several quarantines, while the other clients keep asking.
func (c *Client) lengthen(w *want) {
	w.name = strings.TrimSuffix(w.name, heldForLong)
	w.modify = false // The store is only waited for during a few short TTLs.
	w.MaxHold = 0
	w.Lease = 0
	if c.Leases {
		w.Lease = c.LongTTL
		// Others wait meanwhile, and the turn of one that has fallen silent comes before its queue entry expires.
		w.hold = c.Dice.Between(c.TTL/25, c.TTL/10)
		return
	}
	mayGrow := w.Mode == history.Exclusive && w.Way == Plain && len(w.With) == 0
	switch n := c.Dice.IntN(6); {
	case n == 0 && mayGrow:
		w.Lease = c.TTL
		w.grows = true
	case n < 4:
		w.Lease = c.Dice.Between((c.TTL+c.LongTTL)/2, c.LongTTL)
	default:
		w.TTL = c.LongTTL
	}
	if !c.oneIn(3) {
		w.hold = c.Dice.Between(c.LongTTL/4, c.LongTTL*5/4)
	}
	if w.TTL > 0 && c.Routine { // Only a lock that is held throughout an outage and a quarantine can run out in them.
		w.hold *= 4
	}
}

// grow extends a lock for the LongTTL, after a while. What comes of it, k tells.
func (c *Client) grow(ctx context.Context, k Held) {
	c.use(ctx, k, c.Dice.Upto(c.TTL/2))
	bound, stop := context.WithTimeout(ctx, c.TTL)
	defer stop()
	if e, ok := unwrap(k).(extender); ok {
		_ = e.ExtendFor(bound, c.LongTTL)
	}
}
