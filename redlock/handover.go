package redlock

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// adopt makes a lock from the grants of a majority. If it returns false, a round is next.
//
// A holder that knows the next waiter hands the key over when it unlocks: each node
// replaces the holder's value by the waiter's, and sends the waiter a message
// (node.Granted). If a majority does so, the waiter has the lock. These grants are as
// good as those of a round, since they are made under the same guard and with tokens.
//
// But the waiter has sent no request, so there is no t0 from which validity counts. The
// arrival of the message is too late: the lock would be valid for longer than the node
// keeps the key. Validity counts instead from the last time at which the node surely had
// not given the key yet. That is when the last look was sent which the node answered with
// "not yours".
//
// In all other cases the waiter makes a round: if a message or a look says that the key
// is free, and if only some nodes granted. In the last case it releases its value and
// takes a new one, so late messages about the old value do no harm.
func (w *waiter) adopt() (handed bool, err error) {
	defer w.quitPlace()
	l, c := w.l, w.place
	votes, tokenless := make([]quorum.Vote, len(l.nodes)), false
	var since []time.Time
	c.mu.Lock()
	for i, n := range c.notices.nodes {
		votes[i] = quorum.Unknown // the node may still grant
		if c.seats.Had(i) {
			votes[i], since = quorum.Granted, append(since, n.notYet)
			tokenless = tokenless || l.cfg.fencing && c.seats.TokenOf(i) == 0 // the last holder was WithoutFencing, and raised no counter
		}
	}
	c.mu.Unlock()
	slices.SortFunc(since, time.Time.Compare)
	t0, most := since[len(since)-quorum.Majority(len(votes))], w.lc.ttl/4
	if w.lc.leased {
		most = w.lc.ttl / 10 // nobody renews it
	}
	if tokenless || l.clock.now().Sub(t0) > min(most, l.cfg.minQuarantine/2) {
		// A Resume gives a token and the full time, and leaves no gap for those who came later.
		_, err := w.resume(c.req.Value) // nobody else knows the old value
		return err == nil, nil
	}
	if !l.remember(c) {
		return false, ErrClosed
	}
	q := l.newQuestion(c.req, t0, c.mu)
	q.claims = []*claim{c}
	q.ask(votes)
	l.askAround(votes)
	if w.conclude(w.wants, q) != nil {
		return false, l.ready(w.ctx)
	}
	w.place = nil // the value belongs to the lock now
	return true, nil
}
