package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// MaxTTL is the longest TTL or Lease that the nodes grant, as they have last said it: a
// change is known within two seconds. If no node has one yet, it is the Locker's own (WithMaxTTL).
func (l *Locker) MaxTTL() time.Duration {
	if len(l.own) == 0 {
		return l.cfg.maxTTL
	}
	return l.own[0].MaxTTL()
}

// SetMaxTTL changes the MaxTTL of the fleet while it works, as `redlock init --max-ttl` does.
// It reports whether any node had another one. No client of a version without SetMaxTTL may
// be left: with the old MaxTTL it would get no new lock, and could end a quarantine too early.
//
// From then on locks up to d are granted. Locks that are held stay held, also longer ones;
// a restart lasts as long as before until the old MaxTTL has passed, and while such a lock is renewed.
//
// ErrNoQuorum: a node did not answer; all must. If that happens half way, the nodes differ,
// which is safe: call it again. ErrConfig: d is too short, or the nodes are new (see
// Bootstrap), or their clients list another number of them. ErrClosed: the Locker was closed.
func (l *Locker) SetMaxTTL(ctx context.Context, d time.Duration) (changed bool, err error) {
	if faults := l.cfg.usable("MaxTTL", d); faults != nil {
		return false, configError(faults)
	}
	d = (d + time.Millisecond - 1).Truncate(time.Millisecond) // as the nodes keep it
	for {
		// Look before writing, so that nothing changes while a node is down. And look again
		// after it: a node that was catching up may have learnt the old value meanwhile.
		t, err := l.all(ctx, l.mark)
		switch {
		case err != nil:
			return changed, err
		case count(t.replies, func(r *node.Reply) bool { return r.MaxTTL != 0 }) == 0:
			return changed, detail(ErrConfig, errors.New("the nodes are new, and have no MaxTTL yet: call Bootstrap"))
		case count(t.replies, func(r *node.Reply) bool { return r.MaxTTL != 0 && r.MaxTTL != d }) == 0:
			return changed, nil
		}
		t, err = l.all(ctx, func(int) node.Request { return node.Request{Op: node.SetMaxTTL, TTL: d} })
		changed = changed || count(t.replies, func(r *node.Reply) bool { return r.Err == nil && r.MaxTTL != 0 && r.MaxTTL != d }) > 0
		if errors.Is(err, node.ErrClientConfig) {
			return changed, detail(ErrConfig, t.nodeErrors()...)
		} else if err != nil {
			return changed, err
		}
	}
}

// checkTTL returns an error if so many nodes have a MaxTTL below ttl that no majority is left.
func (l *Locker) checkTTL(ctx context.Context, ttl time.Duration) error {
	if ttl <= l.MaxTTL() {
		return nil
	}
	t, _ := l.all(ctx, l.mark) // those that answer will do
	var wrong []error
	for i, r := range t.replies {
		if r.MaxTTL != 0 && r.MaxTTL < ttl {
			wrong = append(wrong, &NodeError{l.nodes[i].Addr(), node.TooLong(ttl, r.MaxTTL)})
		}
	}
	if len(l.nodes)-len(wrong) >= quorum.Majority(len(l.nodes)) {
		return nil
	}
	return detail(ErrConfig, wrong[0]) // the others say the same
}

// tooLong returns an error if the question has failed since its TTL is above the MaxTTL. One
// node is enough to say so if the Locker has heard the same, since a round may be lost before
// the others answer. q.mu is held.
func (q *question) tooLong() error {
	over := func(r *node.Reply) bool { return r.Permanent && r.MaxTTL != 0 }
	for i := range q.replies {
		if r := &q.replies[i]; over(r) && q.round.Outcome() == quorum.NoQuorum &&
			(q.req.TTL > q.l.MaxTTL() || !majority(q.replies, func(r *node.Reply) bool { return !over(r) })) {
			return detail(ErrConfig, &NodeError{q.l.nodes[i].Addr(), r.Err})
		}
	}
	return nil
}

// inTime reports whether a round that is won now began less than the shortest quarantine ago.
// Otherwise a node may have granted, restarted and asked the others since, before they got a
// MaxTTL that was being raised. (R9)
func (q *question) inTime(now time.Time) bool {
	least := q.l.cfg.minQuarantine
	return !q.l.cfg.guard || now.Sub(q.t0) < least-q.l.drift(least)
}
