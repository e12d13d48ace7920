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

// keep takes the client's name and holds it until ctx ends or the lock is lost.
//
// Clients begin at different times within one renewal interval. So a fault meets some locks just after a renewal,
// and others just before, when they have the least time left.
func (c *Client) keep(ctx context.Context) {
	Idle(ctx, c.Dice.Upto(RenewalInterval(cmp.Or(c.LongTTL, c.TTL))))
	if ctx.Err() != nil {
		return
	}
	k, r := c.Acquire(ctx, c.Names[0], How{TTL: c.LongTTL})
	if k == nil {
		return
	}
	for ctx.Err() == nil && c.holds(k) {
		read := c.Read(ctx, r.Name, r.Token)
		c.use(ctx, k, c.Dice.Between(c.TTL/2, c.TTL))
		if read.Outcome == history.OK && ctx.Err() == nil && c.holds(k) {
			c.Write(ctx, read)
		}
	}
	c.Free(k, r)
}

// tryKeptName tries one of the names that others keep. If it gets the lock, it shows its token to the store, which
// from then on refuses an earlier holder.
func (c *Client) tryKeptName(ctx context.Context) {
	k, r := c.Acquire(ctx, fault.Pick(c.Dice, c.Names...), How{Try: true})
	if k == nil {
		return
	}
	c.Read(ctx, r.Name, r.Token)
	c.Free(k, r)
}
