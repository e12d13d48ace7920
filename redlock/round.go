package redlock

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// refusal is the error of a round that was not won, and what a waiter can learn from it.
// Callers get only the error within.
type refusal struct {
	error
	tally
	asked  *question     // nil if there was no round
	final  bool          // waiting does not help
	free   time.Duration // when enough keys must have expired for a majority
	claims []*claim      // their leftovers would block the next round
}

func refuse(t tally, err error) *refusal {
	return &refusal{error: err, tally: t, final: t.broken(), free: t.untilFree()}
}

func (c *call) roundForAll() error { return c.round(c.wants, nil) }

// round takes all of wants or none. The error is a *refusal, ErrClosed or that of ctx. asked,
// if set, is called as soon as the nodes have been asked.
func (c *call) round(wants []want, asked func()) (err error) {
	for range len(c.l.nodes) + 1 { // each time it may hear of other nodes that have to catch up
		err = c.bid(wants, asked)
		if r, refused := err.(*refusal); !refused || !c.l.caughtUp(c.ctx, r.tally) || c.rolledBack(r, nil) != nil {
			break
		}
	}
	return err
}

// bid asks the nodes once. Each name has a claim of its own, and becomes an ordinary lock. But
// a node gets one request for all of them, so they have one outcome.
func (c *call) bid(wants []want, asked func()) error {
	l := c.l
	if err := l.ready(c.ctx); err != nil {
		return err
	}
	req := node.Request{Op: node.Acquire, TTL: c.lc.ttl, Token: l.propose(), Other: c.lc.old}
	if c.lc.old != "" {
		req.Op = node.Resume
	}
	claims, mu := make([]*claim, len(wants)), new(sync.Mutex)
	for i := range wants {
		wants[i].rounds++
		req.Key, req.Value = wants[i].key, l.newValue(c.lc.shared, c.lc.meta)
		claims[i] = l.newClaim(req, mu)
	}
	if req = claims[0].req; len(claims) > 1 {
		req = node.Request{Op: node.AcquireAll, TTL: req.TTL, Token: req.Token, All: make([]node.Entry, len(claims))}
		for i, each := range claims {
			req.All[i] = node.Entry{Key: each.req.Key, Value: each.req.Value}
		}
		req.Prepare()
	}
	if !l.remember(claims...) {
		return ErrClosed
	}
	q := l.newQuestion(req, l.clock.now(), mu)
	q.claims = claims
	q.ask(nil)
	if asked != nil {
		asked()
	}
	return c.conclude(wants, q)
}

// conclude makes locks of the claims of a question if it is won, and else rolls them back.
func (c *call) conclude(wants []want, q *question) error {
	err := await(c.ctx, c.l, q.decided)
	if err == nil {
		err = q.confirm(c.ctx, wants)
	}
	for i := 0; err == nil && i < len(wants); i++ {
		wants[i].lock, err = c.hold(wants[i], q.claims[i], q)
	}
	if err != nil {
		for _, each := range q.claims {
			each.end("")
		}
	}
	if r, refused := err.(*refusal); refused {
		r.asked, r.claims = q, q.claims
	}
	return err
}

// confirm returns nil if the claims of a question may become locks: it is won, a majority has
// their token, and there is time left.
func (q *question) confirm(ctx context.Context, wants []want) error {
	q.mu.Lock()
	won := q.round.Outcome() == quorum.Won
	q.mu.Unlock()
	if won && q.l.cfg.fencing {
		if err := q.fence(ctx, wants); err != nil {
			return err
		}
	}
	if won && q.l.clock.now().Before(q.until()) { // the process may have been suspended after the win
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

// rolledBack waits for the roll-back of a round.
func (c *call) rolledBack(r *refusal, over <-chan time.Time) error {
	for _, each := range r.claims {
		select {
		case <-each.undone: // checked first: if the roll-back is done and the wait is over, there is still one round
			continue
		default:
		}
		select {
		case <-each.undone:
		case <-over:
			return errWaited
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-c.l.closing:
			return ErrClosed
		}
	}
	return nil
}

// ready returns an error if ctx has ended or the Locker is closed: then nothing is sent.
func (l *Locker) ready(ctx context.Context) error {
	select {
	case <-l.closing:
		return ErrClosed
	default:
		return ctx.Err()
	}
}
