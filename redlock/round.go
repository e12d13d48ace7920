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

// outage reports whether the round has failed for want of nodes, and not for a fault of its name.
func (r *refusal) outage() bool {
	return r.replies != nil && !majority(r.replies, func(r *node.Reply) bool { return r.Err == nil || r.Permanent && r.Sent })
}

func (c *call) roundForName() error { return c.round(c.wants) }

// roundForSet does not wait for nodes that catch up: a set may hold other names meanwhile.
func (c *call) roundForSet() error { return c.attempt(c.wants) }

// round takes all of wants or none. The error is a *refusal, ErrClosed or that of ctx.
func (c *call) round(wants []want) (err error) {
	for range len(c.l.nodes) + 1 { // each time it may hear of other nodes that have to catch up
		err = c.attempt(wants)
		r, refused := err.(*refusal)
		if !refused {
			break
		}
		over := c.over()
		if !c.l.caughtUp(c.ctx, r.tally, over) || c.rolledBack(r, over) != nil {
			break
		}
	}
	return err
}

// attempt asks the nodes once. Each name has a claim of its own, and becomes an ordinary lock. But
// a node gets one request for all of them, so they have one outcome.
func (c *call) attempt(wants []want) error {
	l := c.l
	op, then, err := node.Resume, (func(*question))(nil), l.ready(c.ctx)
	if err == nil && c.lc.old == "" { // a Resume cannot wait: the old value runs out
		op, then, err = node.Acquire, l.leave, c.pass()
	}
	if err != nil {
		return err
	}
	req := node.Request{Op: op, TTL: c.lc.ttl, Token: l.propose(), Other: c.lc.old, Standing: c.standing()}
	claims, mu := make([]*claim, len(wants)), new(sync.Mutex)
	for i := range wants {
		wants[i].rounds++
		req.Key, req.Value = wants[i].key, l.newValue(c.lc.shared, c.lc.meta)
		claims[i] = l.newClaim(req, mu)
	}
	if req = claims[0].req; len(claims) > 1 {
		req = node.Request{Op: node.AcquireAll, TTL: req.TTL, Token: req.Token, Standing: req.Standing, All: make([]node.Entry, len(claims))}
		for i, each := range claims {
			req.All[i] = node.Entry{Key: each.req.Key, Value: each.req.Value}
		}
		req.Prepare()
	}
	if !l.remember(claims...) {
		return ErrClosed
	}
	q := c.newBid(req, l.clock.now(), claims)
	q.then = then
	q.ask(nil)
	return c.conclude(wants, q)
}

// newBid makes the question by which claims become locks. They share a mutex.
func (c *call) newBid(req node.Request, t0 time.Time, claims []*claim) *question {
	q := c.l.newQuestion(req, t0, claims[0].mu)
	q.claims = claims
	if c.limited() {
		q.quorate = make(chan struct{})
	}
	return q
}

// rolledBack waits for the roll-back of a round.
func (c *call) rolledBack(r *refusal, over <-chan time.Time) (err error) {
	for i := 0; err == nil && i < len(r.claims); i++ {
		err = c.await(r.claims[i].undone, over)
	}
	return err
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
