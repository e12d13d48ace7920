package model

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/redlock/node"
)

// line is the queue of one key: see queue.lua.
type line struct {
	waiters []waiter // in the order of the tickets
	expires int64    // ms
}

type waiter struct {
	name    string // as node.Waiter makes it
	ticket  uint64
	expires int64 // ms
}

func (a waiter) compare(b waiter) int {
	return cmp.Or(cmp.Compare(a.ticket, b.ticket), strings.Compare(a.name, b.name))
}

func (a waiter) value() string {
	value, _, _ := node.ParseWaiter(a.name)
	return value
}

// uses is room in queue.lua, compared with a slot.
func (a waiter) uses(slot int) bool {
	room := node.Room(a.value())
	return room == 0 || room > slot
}

// queue are those who wait there: in the QueueKey of a lock, or the queue of a semaphore.
func (s *Server) queue(key string) []waiter {
	if q := s.Data.queues[key]; s.millis() <= q.expires {
		return q.waiters
	}
	return nil
}

// without takes those out of a queue that gone says, and tells whether there were
// any.
func (s *Server) without(key string, gone func(waiter) bool) bool {
	q := s.queue(key)
	left := slices.DeleteFunc(slices.Clone(q), gone)
	s.Data.queues[key] = line{left, s.Data.queues[key].expires}
	return len(left) < len(q)
}

func (s *Server) out(key, name string) bool {
	return s.without(key, func(x waiter) bool { return x.name == name })
}

func (s *Server) stand(key string, req *node.Request, me string) (first bool) {
	again := s.out(key, me)
	q := append(s.queue(key), waiter{me, req.Token, s.millis() + px(req.Live)})
	slices.SortFunc(q, waiter.compare)
	s.Data.queues[key] = line{q, s.millis() + 5000}
	if again && q[0].name != me {
		dead := slices.DeleteFunc(slices.Clone(q), func(x waiter) bool { return x.expires > s.millis() })
		slices.SortFunc(dead, func(a, b waiter) int {
			return cmp.Or(cmp.Compare(b.expires, a.expires), strings.Compare(a.name, b.name))
		})
		s.without(key, func(x waiter) bool { return slices.Contains(dead[:min(len(dead), 256)], x) })
	}
	q = s.queue(key)
	return len(q) > 0 && q[0].name == me
}

func (s *Server) enter(req *node.Request) any {
	e, _ := s.live(req.Key)
	left, holder, first := s.pttl(req.Key), e.value, false
	reads, me := node.Reader(req.Value), node.Waiter(req.Value, req.TTL)
	if s.holds(req.Key, req.Value) {
		holder = req.Value
	} else if req.Token != 0 {
		first = s.stand(node.QueueKey(req.Key), req, me)
		switch {
		case reads:
			first = (holder == "" || holder == node.ReadersHold) && !s.barred(req.Key, me)
			if first && holder == node.ReadersHold {
				left, holder = -2, ""
			}
		case first && holder != "" && holder != node.ReadersHold:
			s.tell(node.Waits, req.Key, holder, 0, me)
		}
	}
	return []any{left, holder, text(s.micros()), given(first)}
}

func (s *Server) leave(req *node.Request) any {
	was := s.out(node.QueueKey(req.Key), node.Waiter(req.Value, req.TTL))
	e, found := s.live(req.Key)
	if found && e.value == req.Value && !req.Held {
		delete(s.Data.keys, req.Key)
		found = false
	}
	next, shared := s.nextWriter(req.Key), e.value == node.ReadersHold
	switch {
	case !found && next != "", (!found || shared) && next == "" && !node.Reader(req.Value):
		s.wake(req.Key)
	case !shared && next != "":
		s.tell(node.Waits, req.Key, e.value, 0, next)
	}
	return given(was)
}

func (s *Server) pass(rules *node.Rules, req *node.Request) any {
	e, found := s.live(req.Key)
	mine := found && e.value == req.Value
	if found && !mine {
		delete(s.Data.keys, heirOf(req.Key, req.Value))
		return no
	}
	value, ttl, _ := node.ParseWaiter(req.Next)
	grant := node.Request{Key: req.Key, Value: value, TTL: ttl, Token: req.Token}
	if not, floor := s.may(rules, &grant); not == nil && s.out(node.QueueKey(req.Key), req.Next) {
		if s.tell(node.Granted, req.Key, value, s.token(rules, req, floor), s.nextWriter(req.Key)) {
			s.set(req.Key, value, ttl)
			s.Seen.Passed++
			return given(mine)
		}
	}
	if mine {
		delete(s.Data.keys, req.Key)
		s.wake(req.Key)
	}
	return given(mine)
}

// nextWriter is the first in the queue, if it is no reader.
func (s *Server) nextWriter(key string) string {
	if q := s.queue(node.QueueKey(key)); len(q) > 0 && !node.Reader(q[0].value()) {
		return q[0].name
	}
	return ""
}

// barred keeps no note, as the script does to save time.
func (s *Server) barred(key, me string) bool {
	for i, x := range s.queue(node.QueueKey(key)) {
		if x.name == me || me == "" && i == 32 {
			return false
		}
		if reads := node.Reader(x.value()); x.expires > s.millis() && (!reads || me == "") {
			return !reads
		}
	}
	return false
}

func (s *Server) wake(key string) {
	s.wakeIn(node.QueueKey(key), key, 0)
	if family, slot, ok := node.ParseSlot(key); ok && slot >= 0 && slot < node.MaxSlots && key == node.SlotKey(family, slot) {
		s.wakeIn(node.QueuePrefix+family, key, slot)
	}
}

// wakeIn tells the first in a queue who can use this slot.
func (s *Server) wakeIn(queue, key string, slot int) {
	told := 0
	for _, next := range s.queue(queue) {
		reads := node.Reader(next.value())
		switch {
		case told > 0 && !reads:
			return
		case !next.uses(slot):
		case !s.tell(node.Free, key, next.value(), 0, next.name):
			s.out(queue, next.name)
		case reads:
			told++
		default:
			return
		}
	}
}

// tell sends a message to the Locker of a value.
func (s *Server) tell(kind node.MessageKind, key, value string, token int64, next string) bool {
	var b strings.Builder
	for _, part := range []string{text(s.micros()), string(kind), key, value, text(token), next} {
		b.WriteString(strconv.Itoa(len(part)))
		b.WriteByte(':')
		b.WriteString(part)
	}
	return s.Publish("redlock:"+value[:min(len(value), node.LockerID)], b.String())
}

func (s *Server) slots(req *node.Request) any {
	free, soonest, lowest := make([]byte, req.Slots), int64(-1), -1
	for i := range free {
		left := s.pttl(node.SlotKey(req.Key, i))
		free[i] = '0'
		if left == -2 {
			free[i] = '1'
			if lowest < 0 {
				lowest = i
			}
		} else if soonest < 0 || left < soonest {
			soonest = left
		}
	}
	queue := node.QueuePrefix + req.Key
	first := len(s.queue(queue)) == 0
	if req.Token != 0 {
		me := node.Waiter(req.Value, req.TTL)
		first = s.stand(queue, req, me) || lowest >= 0 && s.first(queue, lowest) == me
	}
	return []any{soonest, string(free), text(s.micros()), given(first)}
}

// first is the first in a queue who can use that slot.
func (s *Server) first(queue string, slot int) string {
	for _, x := range s.queue(queue) {
		if x.uses(slot) {
			return x.name
		}
	}
	return ""
}

func (s *Server) leaveSlots(req *node.Request) any {
	queue := node.QueuePrefix + req.Key
	was := s.out(queue, node.Waiter(req.Value, req.TTL))
	for i := range req.Slots {
		if slot := node.SlotKey(req.Key, i); s.pttl(slot) == -2 {
			s.wakeIn(queue, slot, i)
			break
		}
	}
	return given(was)
}
