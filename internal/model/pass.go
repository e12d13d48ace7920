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
	var more []string
	if toAgent {
		served, rival := q.around(next, slot)
		q.remove(cmp.Or(served, next.waiter))
		more = append(more, text(int64(rival)))
	} else {
		q.remove(next.waiter)
	}
	successor := ""
	if !permit {
		successor = q.successor(slot)
	}
	token := s.handOverToken(rules, req, floor, permit && mine)
	if !s.tell(node.Granted, req.Key, value, token, successor, more...) {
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

// around is the function of that name in pass.lua.
func (q *queue) around(named place, slot int) (served string, rival uint64) {
	behindRival := 0
	for _, p := range q.places {
		if lockerOf(p.value()) != lockerOf(named.value()) {
			if rival == 0 && p.canUse(slot) {
				rival = p.ticket
			}
		} else if served == "" && p.canBeHanded() && p.agent() == named.agent() {
			served = p.waiter
		}
		if rival > 0 {
			behindRival++
			if served != "" || behindRival > 32 {
				break
			}
		}
	}
	return served, rival
}
