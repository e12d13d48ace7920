package workload

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// briefHold draws the length of a hold. At the TTLs of random plans, it is far shorter than the reservation of a set.
func (c *Client) briefHold() time.Duration { return c.Dice.Between(c.TTL/1000, c.TTL/200) }

// drawTransfer draws a transfer between two accounts, or a deposit to one. The last name is the account for the fees,
// which half of the transfers need too.
func (c *Client) drawTransfer(round *roundPlan) {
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

// nest takes the first name, now and then as a reader, and waits for the last while it holds the first.
// It reports whether it got both.
func (c *Client) nest(ctx context.Context) (held bool) {
	mode := fault.Pick(c.Dice, history.Exclusive, history.Exclusive, history.Exclusive, history.Shared)
	outer, outerRecord := c.Acquire(ctx, c.Names[0], How{Mode: mode})
	if outer == nil {
		return false
	}
	// Sets that begin to wait during this pause are queued ahead of the second call.
	c.use(ctx, outer, c.briefHold())
	inner, innerRecord := c.Acquire(ctx, c.Names[len(c.Names)-1], How{})
	if inner != nil {
		c.use(ctx, inner, c.briefHold())
		c.Free(inner, innerRecord)
	}
	c.contextWatchedUntil = 0 // The client has not watched the outer lock meanwhile.
	c.Free(outer, outerRecord)
	return inner != nil
}

// roundOnSchedule waits for the client's next time to call, and plays a round then.
func (c *Client) roundOnSchedule(ctx context.Context) {
	wait := c.Phase - c.Log.Now()
	if wait <= 0 {
		wait = c.Period + wait%c.Period
	}
	Idle(ctx, wait)
	if ctx.Err() == nil {
		c.round(ctx)
	}
}

// withPatience returns a context for a call, which ends after the duration patience.
func (c *Client) withPatience(ctx context.Context, patience time.Duration) (context.Context, context.CancelFunc) {
	if !c.Cancels {
		return context.WithTimeout(ctx, patience)
	}
	patient, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(patience, cancel)
	return patient, func() {
		timer.Stop()
		cancel()
	}
}
