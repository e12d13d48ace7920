package redlock

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// attempt is one lock value, and everything that is asked for it: the acquire or resume,
// and later the release on every node that granted it, or may have. An attempt can last
// longer than its lock, since a node may answer late.
type attempt struct {
	*question
	l       *Locker
	undone  chan struct{} // closed when every node has answered the release
	held    bool          // the attempt became a lock; set before it can be released
	token   uint64        // the lock's token; set before the lock is held
	left    bool          // its value was taken out of the queues; guarded by the mutex of the holding
	notices *notices      // messages about the value, if the last holder handed the lock over

	// The question's mutex guards the fields below.
	asking   bool          // true until asked is called
	repaired []bool        // nodes that were asked to set the value again; nil for none
	release  *question     // the release, once it has started
	next     string        // the waiter that gets the key with the release
	longest  time.Duration // the longest time that its keys may live, if that is more than the TTL
}

// attempt starts one round for name. It returns nil if the Locker is closed. If old is
// set, the new value replaces that value; otherwise the name must be free.
func (l *Locker) attempt(name string, lc lockConfig, old string) *attempt {
	a := l.begin(name, lc, old)
	if a != nil {
		a.asked()
	}
	return a
}

// begin is attempt, but releases nothing until asked is called.
func (l *Locker) begin(name string, lc lockConfig, old string) *attempt {
	req := node.Request{Op: node.Acquire, Key: cmp.Or(lc.key, l.key(name)), Value: l.newValue(lc), TTL: lc.ttl}
	if old != "" {
		req.Op, req.Other = node.Resume, old
	}
	if l.cfg.fencing {
		req.Token = l.propose()
	}
	req.Prepare()
	now := moment{asleep: l.sleeping()} // read before t0, so that a suspension in between is noticed
	now.at = time.Now()                 // t0, before anything is sent: validity counts from here
	a := l.newAttempt(req, now)
	if a == nil {
		return nil
	}
	a.ask()
	return a
}

// asked is called when all nodes have been sent the request. Nothing is released before
// that, since a release must not overtake its acquire.
func (a *attempt) asked() {
	a.mu.Lock()
	a.asking = false
	ended := a.round.Outcome() > quorum.Won
	a.mu.Unlock()
	if ended {
		a.releaseNodes(nil) // the roll-back that had to wait
	}
}

// newAttempt makes an attempt that has not asked any node yet. It returns nil if the
// Locker is closed.
func (l *Locker) newAttempt(req node.Request, t0 moment) *attempt {
	a := &attempt{
		question: newQuestion(l.nodes, req, t0.at, l.drift(req.TTL)),
		l:        l,
		undone:   make(chan struct{}),
		asking:   true,
	}
	a.asleep = t0.asleep
	a.question.undo = a.releaseNodes
	a.question.behind = l.behind
	if !l.remember(a) {
		return nil
	}
	return a
}

// releaseNodes starts the roll-back: the value is released wherever it may be. Later calls
// are for these nodes, which may have granted after that.
func (a *attempt) releaseNodes(nodes []int) {
	a.mu.Lock()
	if a.asking {
		a.mu.Unlock()
		return
	}
	first := a.release == nil
	var few [9]quorum.Vote // avoids an allocation for up to nine nodes
	has := few[:0]         // by node: whether it may have the value; Refused if it does not
	for i := range a.nodes {
		vote := a.round.Vote(i)
		switch {
		case !first && !slices.Contains(nodes, i):
			vote = quorum.Refused
		case a.repaired != nil && a.repaired[i]:
			if vote == quorum.Refused {
				vote = quorum.Unknown
			}
		case vote == quorum.Unknown && !a.replies[i].Sent && !(first && a.req.Op == node.Resume): // a Resume: it may have the old value
			vote = quorum.Refused
		}
		has = append(has, vote)
	}
	if first {
		a.release = newQuestion(a.nodes, a.releaseRequest(), time.Now(), 0)
		a.release.complete = a.undone
		a.release.whole = func() { a.l.forget(a) }
	}
	b := a.release
	a.mu.Unlock()

	for i, vote := range has {
		switch {
		case vote != quorum.Refused:
			a.releaseOn(i, b, first)
		case first:
			b.hear(i, node.Reply{Vote: a.without(i)})
		}
	}
}

// mayLive notes that the keys may live for ttl from now on. A release is repeated for
// that long.
func (a *attempt) mayLive(ttl time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.longest = max(a.longest, ttl)
}

func (a *attempt) releaseRequest() node.Request {
	req := a.req
	req.Op, req.Token, req.TTL = node.Release, 0, max(req.TTL, a.longest)
	if a.held || node.Reader(req.Value) != node.Reader(req.Other) {
		req.Other = "" // a Resume that won, or a Downgrade: the old value is not put back
	}
	if a.next != "" {
		req.Op, req.Next = node.Pass, a.next
		if a.l.cfg.fencing {
			req.Token = a.l.propose()
		}
	}
	return req
}

// releaseOn releases the value on node i. The first release reports its result to b:
// Granted if nobody else can have had the lock there until now.
func (a *attempt) releaseOn(i int, b *question, first bool) {
	a.nodes[i].Send(b.req, func(reply node.Reply) {
		if !first {
			return
		}
		if reply.Vote == quorum.Refused {
			reply.Vote = a.without(i)
		}
		b.hear(i, reply)
	})
}

// without is the vote of node i on a release if the value is not there: somebody else may
// have the lock. But a node that a Downgrade under way has missed had the old value.
func (a *attempt) without(i int) quorum.Vote {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.held && a.round.Vote(i) == quorum.Unknown {
		return quorum.Granted
	}
	return quorum.Refused
}

// missed reports whether the lock was won without node i, and has not been there since.
func (a *attempt) missed(i int) bool {
	if a.handed(i) {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.held && a.round.Vote(i) != quorum.Granted && (a.repaired == nil || !a.repaired[i])
}

// handed reports whether node i has handed the lock over. The round knows only the grants
// that came before its win.
func (a *attempt) handed(i int) bool {
	if a.notices == nil {
		return false
	}
	grants, _ := a.notices.granted()
	return grants[i].Vote == quorum.Granted
}

// releaseOld releases the old value of a Resume that has won. Some nodes may still have it,
// and the others learn that it will not be put back.
func (a *attempt) releaseOld() {
	req := a.req
	req.Op, req.Token, req.Value, req.Other = node.Release, 0, a.req.Other, ""
	for _, n := range a.nodes {
		n.Send(req, func(node.Reply) {})
	}
}

// releasing returns the release of the attempt, or nil if it has not started.
func (a *attempt) releasing() *question {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.release
}

// newValue makes a value that no other attempt has. It consists of the Locker's name, the
// mark of a reader if it is one, 160 random bits (R1), and the Meta text if there is one.
func (l *Locker) newValue(lc lockConfig) string {
	var random [20]byte
	_, _ = rand.Read(random[:]) // never fails
	value := l.subscriptions.id
	if lc.shared {
		value += node.ReaderMark
	}
	value += base64.RawURLEncoding.EncodeToString(random[:])
	if lc.meta != "" {
		value += metaMark + lc.meta
	}
	return value
}

const metaMark = ":"
