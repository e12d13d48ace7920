package model

import "github.com/quorumlock/redlock/node"

// placeOf returns the place of a waiter that has no agent.
func placeOf(req *node.Request) node.QueueEntry {
	return node.QueueEntry{Waiter: node.Waiter(req.Value, req.TTL), Ticket: req.Token, Live: req.Live}
}

func (s *Server) enter(req *node.Request) any {
	e, _ := s.live(req.Key)
	left, holder, first := s.pttl(req.Key), e.value, false
	if s.holds(req.Key, req.Value) {
		holder = req.Value
	} else if req.Token != 0 {
		me := placeOf(req)
		first = s.stand(queueKey(req), me).leads(me.Waiter)
		switch {
		case node.Reader(req.Value):
			first = first && (holder == "" || holder == node.ReadersHold)
			if first && holder == node.ReadersHold {
				left, holder = -2, ""
			}
		case first && holder != "" && holder != node.ReadersHold:
			s.tell(node.Waits, req.Key, holder, 0, me.Waiter)
		}
	}
	return []any{left, holder, text(s.micros()), given(first)}
}

// leads reports whether nobody waits before a waiter. A reader does not count other readers.
func (q *queue) leads(waiter string) bool {
	reads := place{waiter: waiter}.reads()
	for _, p := range q.places {
		if p.waiter == waiter {
			return true
		}
		if !reads || !p.reads() {
			return false
		}
	}
	return false
}

func (s *Server) leave(req *node.Request) any {
	was := s.unpurged(queueKey(req)).remove(placeOf(req).Waiter)
	e, found := s.live(req.Key)
	if found && e.value == req.Value && !req.Held {
		delete(s.Data.keys, req.Key)
		found = false
	}
	next := s.queueOfName(req.Key).successor(0)
	shared := e.value == node.ReadersHold
	switch {
	case !found && next != "", (!found || shared) && next == "" && !node.Reader(req.Value):
		s.wake(req.Key)
	case !shared && next != "":
		s.tell(node.Waits, req.Key, e.value, 0, next)
	}
	return given(was)
}

func (s *Server) slots(req *node.Request) any {
	free, left := s.freeSlots(req)
	var first bool
	if req.Token == 0 {
		first = s.queue(queueKey(req)).anySpare(len(free))
	} else {
		me := placeOf(req)
		q := s.stand(queueKey(req), me)
		p, _ := q.firstFor(lowest(free))
		first = q.places[0].waiter == me.Waiter || p.waiter == me.Waiter
	}
	return []any{left, numbers(free), text(s.micros()), given(first)}
}

// anySpare reports whether nobody waits, or more slots are free than the waiters need.
func (q *queue) anySpare(free int) bool {
	needed := 0
	for _, p := range q.places {
		needed += p.needs()
	}
	return needed == 0 || needed < free
}

func (s *Server) leaveSlots(req *node.Request) any {
	was := s.unpurged(queueKey(req)).remove(placeOf(req).Waiter)
	q := s.queue(queueKey(req))
	if free, _ := s.freeSlots(req); len(free) > 0 {
		s.wakeIn(q, node.SlotKey(req.Key, free[0]), free[0], false, nil)
	}
	return given(was)
}
