package workload

import (
	"cmp"
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// RenewalInterval returns the maximum time between renewals of a lock with the given TTL.
func RenewalInterval(ttl time.Duration) time.Duration { return ttl / 3 }

// holdUntilCancelled acquires the client's lock and holds it until ctx is cancelled or the lock is lost.
//
// Clients start at different times within one renewal interval. A fault therefore affects some locks just after a
// renewal, and others just before, when they have the least time left.
func (c *Client) holdUntilCancelled(ctx context.Context) {
	Idle(ctx, c.Dice.Upto(RenewalInterval(cmp.Or(c.LongTTL, c.TTL))))
	if ctx.Err() != nil {
		return
	}
	lock, r := c.Acquire(ctx, c.Names[0], How{TTL: c.LongTTL})
	if lock == nil {
		return
	}
	for ctx.Err() == nil && c.holds(lock) {
		read := c.Read(ctx, r.Name, r.Token)
		c.holdFor(ctx, lock, c.Dice.Between(c.TTL/2, c.TTL))
		if read.Outcome == history.OK && ctx.Err() == nil && c.holds(lock) {
			c.Write(ctx, read)
		}
	}
	c.Free(lock, r)
}

// tryHeldLock calls TryLock on a lock that a Keep client should be holding. On success it reads from the store with its
// fencing token, so that the store rejects the previous holder from then on.
func (c *Client) tryHeldLock(ctx context.Context) {
	lock, r := c.Acquire(ctx, fault.Pick(c.Dice, c.Names...), How{Try: true})
	if lock == nil {
		return
	}
	c.Read(ctx, r.Name, r.Token)
	c.Free(lock, r)
}
