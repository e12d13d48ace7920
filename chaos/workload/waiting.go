package workload

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// briefHold draws the length of a hold that is far shorter than the reservation of a set, at the TTLs that seeds give.
func (c *Client) briefHold() time.Duration { return c.Dice.Between(c.TTL/1000, c.TTL/200) }

// drawTransfer draws a transfer between two accounts, or a deposit to one. The last name is the account for the fees,
// which every other transfer needs too.
func (c *Client) drawTransfer(w *want) {
	w.hold = c.briefHold()
	accounts := len(c.Names) - 1
	if accounts < 2 || c.oneIn(4) {
		return
	}
	order := c.Dice.Perm(accounts)
	w.name = c.Names[order[0]]
	w.With = []string{c.Names[order[1]]}
	if c.oneIn(2) {
		w.With = append(w.With, c.Names[accounts])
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
	// The sets that came since the first call stand before the second one.
	c.use(ctx, outer, c.briefHold())
	inner, innerRecord := c.Acquire(ctx, c.Names[len(c.Names)-1], How{})
	if inner != nil {
		c.use(ctx, inner, c.briefHold())
		c.Free(inner, innerRecord)
	}
	c.heard = 0 // The client has not watched the outer lock meanwhile.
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

// withPatience returns the context of a call, which ends when its patience does.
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
