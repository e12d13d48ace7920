package workload

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// briefHold returns a random hold time. With the TTLs of generated plans, it is far shorter than the time for which a
// waiting multi-lock reserves a free lock.
func (c *Client) briefHold() time.Duration { return c.Dice.Between(c.TTL/1000, c.TTL/200) }

// generateTransfer generates a transfer between two accounts, or a deposit to one. The last name is the fee account,
// which half of the transfers also lock.
func (c *Client) generateTransfer(round *roundPlan) {
	round.hold = c.briefHold()
	accounts := len(c.Names) - 1
	if accounts < 2 || c.oneIn(4) {
		return
	}
	order := c.Dice.Perm(accounts)
	round.name = c.Names[order[0]]
	round.With = []string{c.Names[order[1]]}
	if c.oneIn(2) {
		round.With = append(round.With, c.Names[accounts])
	}
}

// lockNested acquires the first lock, occasionally in shared mode, and holds it while waiting for the last lock. It
// reports whether both were acquired.
func (c *Client) lockNested(ctx context.Context) (held bool) {
	mode := fault.Pick(c.Dice, history.Exclusive, history.Exclusive, history.Exclusive, history.Shared)
	outer, outerRecord := c.Acquire(ctx, c.Names[0], How{Mode: mode})
	if outer == nil {
		return false
	}
	// Multi-locks that start waiting during this pause are queued ahead of the second call.
	c.holdFor(ctx, outer, c.briefHold())
	inner, innerRecord := c.Acquire(ctx, c.Names[len(c.Names)-1], How{})
	if inner != nil {
		c.holdFor(ctx, inner, c.briefHold())
		c.Free(inner, innerRecord)
	}
	c.contextWatchedUntil = 0 // The client has not watched the outer lock meanwhile.
	c.Free(outer, outerRecord)
	return inner != nil
}

// runScheduledRound waits for the client's next scheduled time and then runs a round.
func (c *Client) runScheduledRound(ctx context.Context) {
	wait := c.Phase - c.Log.Now()
	if wait <= 0 {
		wait = c.Period + wait%c.Period
	}
	Idle(ctx, wait)
	if ctx.Err() == nil {
		c.runRound(ctx)
	}
}

// withWaitTimeout returns a context for one call. If c.Cancels is set, the context is cancelled after the timeout
// but has no deadline.
func (c *Client) withWaitTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if !c.Cancels {
		return context.WithTimeout(ctx, timeout)
	}
	waitCtx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(timeout, cancel)
	return waitCtx, func() {
		timer.Stop()
		cancel()
	}
}

// contextTimeout returns the value of history.Record.Timeout for a call that starts now. A Do gets a context without a
// deadline; see lockWithDo.
func (how How) contextTimeout(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok || how.Try || how.Way == Do && len(how.With) == 0 {
		return 0
	}
	timeout := time.Until(deadline)
	if how.Wait > 0 && how.Wait <= timeout {
		return 0
	}
	return max(timeout, 0)
}
