package redlock

import (
	"errors"

	"github.com/quorumlock/redlock/node"
)

// notices keeps what the nodes have told about the value of a lock. The mutex of its claim guards it.
type notices struct {
	c      *claim
	nodes  []notice
	holder *holding // nil until the value is a lock
}

// notice is what one node has told.
type notice struct {
	next   string // the waiter that can be handed the key; "" for none
	forced bool   // whether ForceUnlock has deleted the key
}

func newNotices(c *claim) *notices { return &notices{c: c, nodes: make([]notice, len(c.l.nodes))} }

// hear takes a message of node i. It returns false if that is a grant of another key: older clients
// have one queue for a name with braces and the same name without, and may hand over either.
func (s *notices) hear(i int, m node.Message) bool {
	if m.Kind == node.Free || m.Kind == node.Granted && m.Key != s.c.req.Key {
		return false
	}
	s.c.mu.Lock()
	switch m.Kind {
	case node.Granted: // This node is slower than the majority that made the lock.
		s.nodes[i].next = m.Next
		s.c.seats.Handed(i, m.Token)
	case node.Waits:
		s.nodes[i].next = m.Next
	case node.Forced:
		s.nodes[i].forced = true
	}
	holder := s.holder
	deleted := m.Kind == node.Forced && !majority(s.nodes, func(n *notice) bool { return !n.forced })
	s.c.mu.Unlock()
	if deleted && holder != nil {
		holder.lose(errors.New("its key was deleted by force"))
	}
	return true
}

// nextWaiter returns the waiter that most nodes name; "" if none is known.
func (s *notices) nextWaiter() (best string) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	most := 0
	for _, one := range s.nodes {
		naming := count(s.nodes, func(n *notice) bool { return n.next == one.next })
		if one.next != "" && naming > most {
			best = one.next
			most = naming
		}
	}
	return best
}
