package redlock

import (
	"hash/fnv"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// try makes one round, and more only to end a draw.
func (c *call) try() error {
	var before tally
	for n := 1; ; n++ {
		err := c.roundForName()
		r, refused := err.(*refusal)
		if !refused || !c.draws(r, before, n) {
			return err
		}
		before = r.tally
	}
}

// draws reports whether this client should try again after n rounds without a winner,
// because several clients tried at the same moment. All put the nodes in the same order for
// a name, and the client that has the vote of the first node goes on at once. The others wait
// until it should have the lock, and try again: with other addresses for the nodes, or another
// TTL, nobody may have gone on. Random values give no order, so that a simulation replays.
func (c *call) draws(r *refusal, before tally, n int) bool {
	l, ctx, q := c.l, c.ctx, r.asked
	recent, most := q.req.TTL-l.cfg.nodeTimeout, max(q.req.TTL, l.MaxTTL())
	late := n > 2 && time.Since(c.began) >= 2*l.cfg.nodeTimeout // beside a silent node one draw lasts that long
	if late || r.outcome != quorum.Held || r.taken(recent, most) || c.rolledBack(r, nil) != nil {
		return false
	}
	t := q.tally() // all nodes have answered by now
	r.tally, r.error = t, t.err()
	if t.taken(recent, most) || t.count(quorum.Granted) == 0 {
		return false
	}
	first, place := -1, uint64(0)
	for i, vote := range t.votes {
		if vote == quorum.Unknown {
			continue
		}
		addr := l.nodes[i].Addr()
		if n, ok := l.nodes[i].(interface{ Target() node.Target }); ok {
			addr = n.Target().Name // this client may have another name for it
		}
		h := fnv.New64a()
		_, _ = h.Write([]byte(q.req.Key + " " + addr))
		if p := h.Sum64(); first < 0 || p < place {
			first, place = i, p
		}
	}
	pause := min(l.cfg.retry(n), l.cfg.nodeTimeout) // WithRetry may be meant for callers that wait
	if t.votes[first] != quorum.Granted {
		stays := n > 1 && t.replies[first].Holder == before.replies[first].Holder // who only tries has a new value each time
		return !stays && l.idle(ctx, min(l.clock.now().Sub(q.t0), l.cfg.nodeTimeout)+pause) == nil
	}
	return n == 1 || l.idle(ctx, pause) == nil
}

// taken reports whether another client holds the lock, and is not just acquiring it. That
// is so if a majority names one holder, or if the time left of a key shows that it was
// not set a moment ago.
func (t tally) taken(least, most time.Duration) bool {
	on := make(map[string]int)
	for i, vote := range t.votes {
		if r := t.replies[i]; vote == quorum.Refused {
			on[r.Holder]++
			if r.Left < least || r.Left > most || on[r.Holder] >= quorum.Majority(len(t.votes)) {
				return true
			}
		}
	}
	return false
}
