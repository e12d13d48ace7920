package redlock

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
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

func (c *call) roundForName() error { return c.round(c.wants, nil) }

// roundForSet does not wait for nodes that catch up: a set may hold other names meanwhile.
func (c *call) roundForSet() error { return c.attempt(c.wants, nil) }

// round takes all of wants or none. The error is a *refusal, ErrClosed or that of ctx. asked,
// if set, is called as soon as the nodes have been asked.
func (c *call) round(wants []want, asked func()) (err error) {
	for range len(c.l.nodes) + 1 { // each time it may hear of other nodes that have to catch up
		err = c.attempt(wants, asked)
		if r, refused := err.(*refusal); !refused || !c.l.caughtUp(c.ctx, r.tally) || c.rolledBack(r, nil) != nil {
			break
		}
	}
	return err
}

// attempt asks the nodes once. Each name has a claim of its own, and becomes an ordinary lock. But
// a node gets one request for all of them, so they have one outcome.
func (c *call) attempt(wants []want, asked func()) error {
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
