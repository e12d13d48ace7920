package redlock

import (
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// successor is whom a release hands the key to.
type successor struct {
	waiter string // "" for the first in the queue of each node
	slots  int    // of the semaphore, if the key is a permit
}

// passTo turns a release into a hand-over.
func (l *Locker) passTo(next successor, release node.Request) node.Request {
	release.Op = node.Pass
	release.Next = next.waiter
	release.Slots = next.slots
	release.Suffix = newSuffix()
	release.Token = l.propose()
	return release
}

// successorOfName returns nil if nothing suggests that anybody waits: a plain release costs the nodes
// less, and still wakes a waiter.
func (h *holding) successorOfName(c *claim) *successor {
	if c.notices == nil {
		return nil
	}
	var waiter string
	if h.l.subscriptions.ready() { // Otherwise that waiter may have left long ago.
		waiter = c.notices.nextWaiter()
	}
	if waiter == "" && !h.queued {
		return nil
	}
	h.l.agents.noteHandOver(waiting.Topic{Key: c.req.Key})
	return &successor{waiter: waiter}
}

// successorOfPermit is successorOfName for a permit.
func (h *holding) successorOfPermit(c *claim) *successor {
	family, slot, _ := node.ParseSlot(c.req.Key)
	waiter, callsWait := h.l.agents.successorForPermit(waiting.Topic{Key: family, Slots: h.permits}, slot)
	if !callsWait && !h.queued {
		return nil
	}
	return &successor{waiter: waiter, slots: h.permits}
}

// claimOfGrant makes the claim for a value that was handed over, and lets it have later messages.
func (l *Locker) claimOfGrant(g *waiting.Grant, ttl time.Duration) *claim {
	c := l.newClaim(node.Request{Op: node.Acquire, Key: g.Key, Value: g.Value, TTL: ttl}, new(sync.Mutex))
	c.handed = true
	c.notices = newNotices(c)
	for i, n := range g.Nodes {
		c.notices.nodes[i].next = n.Next
		if n.Told {
			c.seats.Handed(i, n.Token)
		}
	}
	l.subscriptions.follow(c)
	return c
}

// adopt makes the waiter's lock of a grant. If that fails it gives the grant back, and returns a
// refusal unless the call is over.
func (w *waiter) adopt(woken wakeup) (*refusal, error) {
	w.wants[0].key = woken.Grant.Key
	w.queued = true
	w.attempted = true // Only a first round may run beyond the Wait.
	var err error
	if w.canKeep(woken.Grant) {
		err = w.keep(woken.Grant, woken.claim)
	} else {
		err = w.replace(woken.claim)
	}
	if errors.Is(err, ErrLost) { // The grant has expired, or was deleted.
		return &refusal{error: err}, nil
	}
	if r, refused := err.(*refusal); refused {
		return r, nil
	}
	return nil, err
}

// canKeep reports whether a grant is good enough to be the lock as it is.
func (w *waiter) canKeep(g *waiting.Grant) bool {
	for _, n := range g.Nodes {
		if n.Told && n.Token == 0 && w.l.cfg.fencing {
			return false // The last holder was WithoutFencing, and raised no counter.
		}
	}
	mostUsedUp := w.lc.ttl / 4
	if w.lc.leased {
		mostUsedUp = w.lc.ttl / 10 // Nobody renews it.
	}
	return g.Fits && w.l.clock.now().Sub(g.Since) <= min(mostUsedUp, w.l.cfg.minQuarantine/2)
}

// keep treats the grants of the nodes as the votes of a round that began at g.Since.
func (w *waiter) keep(g *waiting.Grant, c *claim) error {
	if !w.l.remember(c) {
		w.l.agents.giveBack(c)
		return ErrClosed
	}
	votes := make([]quorum.Vote, len(g.Nodes))
	for i, n := range g.Nodes {
		votes[i] = quorum.Unknown // The node may still grant.
		if n.Told {
			votes[i] = quorum.Granted
		}
	}
	q := w.newBid(c.req, g.Since, []*claim{c})
	q.ask(votes)
	return w.conclude(w.wants, q)
}

// replace puts a new value in the place of a grant, as Resume does. That gives a token and the full
// TTL, and leaves no gap for those who came later.
func (w *waiter) replace(c *claim) error {
	_, err := w.resume(c.req.Value)
	w.l.agents.giveBack(c) // Even after a win, a slow node may have set the old value only now.
	return err
}
