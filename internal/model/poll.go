package model

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
)

// poll is poll.lua.
func (s *Server) poll(rules *node.Rules, req *node.Request) any {
	no, floor := s.may(rules, &node.Request{})
	hasRemoved := slices.ContainsFunc(req.QueueEntries, func(p node.QueueEntry) bool {
		return p.Live == 0 && s.unpurged(queueKey(req)).has(p.Waiter)
	})
	s.updatePlaces(req, no == nil)
	if no != nil {
		return no
	}
	q, own := s.queue(queueKey(req)), waitersOf(req.QueueEntries)
	if req.Slots == 0 {
		return s.pollAtName(req, q, own, hasRemoved)
	}
	var counter uint64
	if rules.Fencing {
		counter = max(floor, s.Counter(req.Key))
	}
	free, left := s.freeSlots(req)
	others := []any{}
	for _, p := range q.places {
		if len(others)/2 >= len(free)+32 {
			break
		}
		if !own[p.waiter] && p.canUse(lowest(free)) {
			others = append(others, p.waiter, text(int64(p.ticket)))
		}
	}
	if req.Wake {
		s.offerSlots(req.Key, q, own, free)
	}
	return []any{text(s.micros()), text(int64(counter)), left, "", numbers(free), others, s.handed(req)}
}

// updatePlaces keeps and removes the places of an agent. A node that does not vote removes all.
func (s *Server) updatePlaces(req *node.Request, votes bool) {
	var kept, removed []node.QueueEntry
	var longest time.Duration
	for _, p := range req.QueueEntries {
		if p.Live == 0 || !votes {
			removed = append(removed, p)
			continue
		}
		kept = append(kept, p)
		longest = max(longest, p.Live)
	}
	key, me := queueKey(req), agent{req.Value, req.Slots}
	if len(kept) == 0 {
		delete(s.unpurged(key).agents, me)
	} else {
		q := s.stand(key, kept...)
		if q.agents == nil {
			q.agents = make(map[agent]int64)
		}
		q.agents[me] = s.millis() + px(longest)
	}
	s.unpurged(key).removeAll(waitersOf(removed))
}

func (s *Server) pollAtName(req *node.Request, q *queue, own map[string]bool, hasRemoved bool) any {
	others := []any{}
	for _, p := range q.places {
		if own[p.waiter] || len(others) > 0 && p.reads() {
			continue
		}
		others = append(others, p.waiter, text(int64(p.ticket)))
		if !p.reads() {
			break
		}
	}
	e, taken := s.live(req.Key)
	shared := e.value == node.ReadersHold
	if taken && !shared {
		if hasRemoved || len(q.places) > 0 && own[q.places[0].waiter] {
			s.tell(node.Waits, req.Key, e.value, 0, q.successor(0))
		}
	} else if req.Wake {
		s.wakeIn(q, req.Key, 0, shared, own)
	}
	free, left := []int{0}, int64(-1)
	if taken {
		free, left = nil, s.pttl(req.Key)
	}
	return []any{text(s.micros()), "0", left, e.value, numbers(free), others, s.handed(req)}
}

// offerSlots is offer_slots of poll.lua.
func (s *Server) offerSlots(family string, q *queue, own map[string]bool, free []int) {
	offers := make(map[string]int)
	for _, p := range q.places {
		if len(free) == 0 {
			return
		}
		if !p.canUse(free[0]) {
			continue
		}
		if locker := lockerOf(p.value()); !own[p.waiter] && offers[locker] < 4 {
			offers[locker]++
			s.tellFree(p, node.SlotKey(family, free[0]))
		}
		free = free[min(p.needs(), len(free)):]
	}
}

// handed lists the keys that were handed to one of the places of a Poll, each with its value.
func (s *Server) handed(req *node.Request) []any {
	handed := []any{}
	if req.Slots > node.MaxSlots || len(req.QueueEntries) == 0 {
		return handed
	}
	stems := make(map[string]bool, len(req.QueueEntries))
	for _, p := range req.QueueEntries {
		stems[node.Stem(p.Value())] = true
	}
	for slot := range max(req.Slots, 1) {
		key := req.Key
		if req.Slots > 0 {
			key = node.SlotKey(req.Key, slot)
		}
		if e, found := s.live(key); found && stems[node.Stem(e.value)] {
			handed = append(handed, key, e.value)
		}
	}
	return handed
}
