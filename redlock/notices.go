package redlock

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// notices keeps what the nodes have told about the value of a claim, in messages and in
// answers to looks. Grants go to the claim, whose mutex guards all of this.
type notices struct {
	c      *claim
	nodes  []notice
	wake   chan struct{} // of a waiter: signalled when there is something new
	holder *holding      // once the value is a lock
	round  time.Time     // when the waiter last made one; what older looks found free is out of date
	found  bool          // a look has found the value on the key, perhaps without a message
	vague  bool          // a node has said that a slot is free, but not which one
}

// notice is what one node has told. Times in µs are on its clock.
type notice struct {
	notYet  time.Time // the last time at which the key surely was not ours
	looked  uint64    // when the node answered so
	granted uint64    // when it handed the key over
	at      uint64    // when it said the next two
	free    []int     // slots; a name is slot 0
	first   bool      // it is this waiter's turn
	woke    bool      // a message has said so since the last look or round
	forced  bool      // ForceUnlock has deleted the key
	next    string    // the next waiter; "" for none
}

func newNotices(c *claim) *notices { return &notices{c: c, nodes: make([]notice, len(c.l.nodes))} }

// hear takes a message of node i. It returns false if that is about another key: older clients
// have one queue for a name with braces and the same name without, and may hand over either.
func (s *notices) hear(i int, m node.Message) bool {
	req, slot, named := &s.c.req, 0, true
	if req.Op == node.Slots {
		var family string
		if family, slot, named = node.ParseSlot(m.Key); m.Kind != node.Free || family != req.Key {
			return false
		}
	} else if m.Kind == node.Granted && m.Key != req.Key {
		return false
	}
	s.c.mu.Lock()
	switch n := &s.nodes[i]; {
	case m.Kind == node.Granted && m.At >= n.looked: // else the node has answered since that the grant is gone. In the same µs, the answer came first
		n.granted, n.next = m.At, m.Next
		s.c.seats.Handed(i, m.Token)
	case m.Kind == node.Free && m.At > n.at && !named:
		s.vague = true
	case m.Kind == node.Free && m.At > n.at:
		n.at, n.first, n.woke = m.At, true, true
		if 0 <= slot && slot < max(req.Slots, 1) && !slices.Contains(n.free, slot) { // clients with more permits use more slots
			n.free = append(n.free, slot)
		}
	case m.Kind == node.Waits:
		n.next = m.Next
	case m.Kind == node.Forced:
		n.forced = true
		if s.holder != nil && !majority(s.nodes, func(n *notice) bool { return !n.forced }) {
			defer s.holder.lose(errors.New("its key was deleted by force"))
		}
	}
	s.c.mu.Unlock()
	s.signal()
	return true
}

// hearLook takes the answer of node i to a look that began at t0. The mutex is held.
func (s *notices) hearLook(i int, t0 time.Time, r node.Reply) {
	n, name := &s.nodes[i], s.c.req.Op == node.Enter
	switch {
	case r.Vote == quorum.Unknown:
		return
	case s.c.handed: // token and validity rest on the grants as they were counted
		return
	case name && r.Vote == quorum.Granted:
		s.found = true
		return
	case r.Now < n.looked: // the node's clock was set back, so older times cannot be compared
		n.at, n.granted = 0, 0
	}
	if r.Now > n.at && !t0.Before(s.round) {
		n.at, n.free, n.first, n.woke = r.Now, append(n.free[:0], r.Free...), r.First, false
		if name && r.Holder == "" {
			n.free = append(n.free, 0)
		}
	}
	if n.granted == 0 || n.granted < r.Now { // else the node has granted the key since
		n.notYet, n.looked, n.granted = t0, r.Now, 0
		s.c.seats.Retract(i)
	}
	if len(n.free) > 0 || n.first {
		s.signal()
	}
}

func (s *notices) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// news is what follows for a waiter from all that it was told.
type news struct {
	handed  bool  // a majority has handed the key over
	granted bool  // some node has, or a look has found the value there
	free    []int // slots that are free on a majority
	first   bool  // a majority says that it is this waiter's turn
	unclear bool  // it was woken, but only a look can tell for which slot
}

// read counts what is known. Once it finds a hand-over, no look takes a grant back.
func (s *notices) read() news {
	c, need := s.c, quorum.Majority(len(s.nodes))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handed = c.seats.Count() >= need
	free := make(vacancies, max(c.req.Slots, 1))
	for _, n := range s.nodes {
		free.add(n.free)
	}
	return news{
		handed:  c.handed,
		granted: s.found || c.seats.Count() > 0,
		free:    free.on(need),
		first:   majority(s.nodes, func(n *notice) bool { return n.first }),
		unclear: s.vague || majority(s.nodes, func(n *notice) bool { return n.woke }),
	}
}

// reset forgets that the waiter was woken, and before a round also what was free: the outcome
// of the round counts.
func (s *notices) reset(round bool) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if s.vague = false; round {
		s.round = s.c.l.clock.now()
	}
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.woke = false; round {
			n.free, n.first = n.free[:0], false
		}
	}
}

// successor returns the next waiter, as most nodes name it; "" if none is known. The mutex is held.
func (s *notices) successor() (best string) {
	most := 0
	for _, one := range s.nodes {
		if n := count(s.nodes, func(n *notice) bool { return n.next == one.next }); one.next != "" && n > most {
			best, most = one.next, n
		}
	}
	return best
}
