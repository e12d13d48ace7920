package workload

import (
	"context"
	"time"
)

// holdOnce acquires the first lock at the time Phase, and calls Unlock after the time Hold, even if the lock has
// expired by then. The history counts the lock as held only while it is valid.
func (c *Client) holdOnce(ctx context.Context) {
	Idle(ctx, c.Phase-c.Log.Now())
	lock, r := c.Acquire(ctx, c.Names[0], How{})
	if lock == nil {
		return
	}
	Idle(ctx, c.Hold)
	c.Free(lockWithUnlockTimeout{lock, c.Patience}, r)
}

// lockWithUnlockTimeout is a lock whose Unlock has a short timeout. With the usual timeout, a release that is sent
// during a partition would be retried until the partition heals, so it would never be lost.
type lockWithUnlockTimeout struct {
	Held
	timeout time.Duration
}

func (l lockWithUnlockTimeout) Unlock(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, l.timeout)
	defer stop()
	return l.Held.Unlock(ctx)
}
