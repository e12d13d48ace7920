package redlock

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// conclude makes locks of the claims of a question if it is won, and else rolls them back.
func (c *call) conclude(wants []want, q *question) error {
	err := c.awaitDecision(q)
	if err == nil {
		err = q.confirm(c.ctx, wants, c.attemptOver())
	}
	for i := 0; err == nil && i < len(wants); i++ {
		wants[i].lock, err = c.hold(wants[i], q.claims[i], q)
	}
	if err != nil {
		for _, each := range q.claims {
			each.end(nil)
		}
	}
	if r, refused := err.(*refusal); refused {
		r.asked, r.claims = q, q.claims
	}
	return err
}

// confirm returns nil if the claims of a question may become locks: it is won, a majority has
// their token, and there is time left. over, which may be nil, ends the wait for the token.
func (q *question) confirm(ctx context.Context, wants []want, over <-chan time.Time) error {
	q.mu.Lock()
	won := q.round.Outcome() == quorum.Won
	q.mu.Unlock()
	if won && q.l.cfg.fencing {
		if err := q.fence(ctx, wants, over); err != nil {
			return err
		}
	}
	if now := q.l.clock.now(); won && now.Before(q.until()) && q.inTime(now) { // the process may have been suspended after the win
		return nil
	}
	t := q.tally()
	var taken []string // of several names, the nodes say which one another client has
	for _, reply := range t.replies {
		if t.outcome == quorum.Held && reply.Vote == quorum.Refused && reply.Key != "" {
			taken = append(taken, strings.TrimPrefix(reply.Key, q.l.cfg.prefix))
		}
	}
	if slices.Sort(taken); taken != nil {
		return refuse(t, t.explain(ErrHeld, "%q", slices.Compact(taken)))
	}
	return refuse(t, t.err())
}

// until is the end of the validity of a win.
func (q *question) until() time.Time { return q.round.Until() }
