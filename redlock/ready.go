package redlock

import (
	"context"
	"crypto/rand"
	"sync"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Ready returns nil if a majority of the nodes grants locks now. It is for a readiness check such
// as /readyz. Otherwise the error is that of a TryLock: ErrNoQuorum, with a NodeError for each node
// that failed, ErrConfig, ErrClosed, or one that matches ctx.Err().
//
// Ready takes a lock on a random name that begins with "redlock:ready:", after the key prefix, and
// releases it; the user needs the right to those keys. So it finds what keeps a lock from being
// granted: missing rights, a full node, a quarantine. Like any first lock it starts the quarantine
// of new nodes, so call Bootstrap before. It does not wait behind other calls, and is not counted
// in the events of locks.
func (l *Locker) Ready(ctx context.Context) error {
	var last error
	for range len(l.nodes) + 1 { // as in round
		t, err := l.probe(ctx)
		if err != nil || t.outcome == quorum.Won {
			return orGaveUp(ctx, err, last)
		}
		if last = t.err(); !l.caughtUp(ctx, t, nil) {
			break
		}
	}
	return last
}

const probePrefix = "redlock:ready:"

// probe makes one round for a name that nobody else wants, and rolls it back.
func (l *Locker) probe(ctx context.Context) (tally, error) {
	if err := l.ready(ctx); err != nil {
		return tally{}, err
	}
	req := node.Request{Op: node.Acquire, Key: l.key(probePrefix + rand.Text()), Value: l.newValue(false, ""), TTL: l.cfg.ttl, Token: l.propose()}
	c := l.newClaim(req, new(sync.Mutex))
	if !l.remember(c) {
		return tally{}, ErrClosed
	}
	defer c.end(nil)
	q := l.newQuestion(c.req, l.clock.now(), c.mu)
	q.claims = []*claim{c}
	q.ask(nil)
	err := await(ctx, l, q.decided)
	return q.tally(), err
}
