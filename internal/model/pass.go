package model

import (
	"cmp"
	"strings"

	"github.com/quorumlock/redlock/node"
)

// pass is pass.lua.
func (s *Server) pass(rules *node.Rules, req *node.Request) any {
	e, found := s.live(req.Key)
	mine := found && e.value == req.Value
	if found && !mine {
		delete(s.Data.keys, heirOf(req.Key, req.Value))
		return no
	}
	handed := s.handOver(rules, req, mine)
	if mine && !handed {
		delete(s.Data.keys, req.Key)
		s.wake(req.Key)
	}
	return given(mine)
}

func (s *Server) handOver(rules *node.Rules, req *node.Request, mine bool) bool {
	q := s.queue(queueKey(req))
	permit, slot := req.Slots > 0, 0
	if permit {
		_, slot, _ = node.ParseSlot(req.Key)
	}
	next := place{waiter: cmp.Or(req.Next, q.successor(slot))}
	value, ttl, ok := node.ParseWaiter(next.waiter)
	if !ok || !next.canBeHanded() || !next.canUse(slot) {
		return false
	}
	toAgent := req.Suffix != "" && q.hasAgent(next.agent())
	if toAgent {
		value = withSuffix(value, req.Suffix)
	} else if permit || !q.has(next.waiter) {
		return false
	}
	no, floor := s.may(rules, &node.Request{TTL: ttl})
	if no != nil {
		return false
	}
	q.remove(next.waiter)
	var more []string
	if toAgent {
		more = append(more, text(int64(q.rivalOf(value, slot))))
	}
	token := s.handOverToken(rules, req, floor, permit && mine)
	if !s.tell(node.Granted, req.Key, value, token, q.successor(slot), more...) {
		return false
	}
	s.set(req.Key, value, ttl)
	s.Seen.Passed++
	return true
}

// withSuffix returns the value that an agent gets for the waiter with this value.
func withSuffix(value, suffix string) string {
	if i := strings.IndexByte(value, ':'); i >= 0 {
		suffix += value[i:]
	}
	return node.Stem(value) + suffix
}

// handOverToken is new_token of pass.lua.
func (s *Server) handOverToken(rules *node.Rules, req *node.Request, floor uint64, permitFromHolder bool) int64 {
	if rules.Fencing && permitFromHolder && floor < req.Token && req.Token <= uint64(s.micros())+60e6 {
		s.atLeast(req.Key, req.Token)
		return int64(req.Token)
	}
	return s.token(rules, req, floor)
}

// rivalOf returns the ticket of the first waiter of any other Locker, or 0.
func (q *queue) rivalOf(value string, slot int) uint64 {
	for _, p := range q.places {
		if lockerOf(p.value()) != lockerOf(value) && p.canUse(slot) {
			return p.ticket
		}
	}
	return 0
}
