package model

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
)

// queue has the waiters of one name or semaphore: see queue.lua. Times are in ms.
type queue struct {
	places  []place         // in the order of the tickets
	agents  map[agent]int64 // when the last place of each lapses
	expires int64
}

type place struct {
	waiter string // as node.Waiter makes it
	ticket uint64
	lapses int64
}

// agent is a Locker, and the number of slots that it waits for.
type agent struct {
	locker string
	slots  int
}

// keptFor is how long a queue and a list of vacancies outlive their last use, in ms.
const keptFor = 5000

func (p place) compare(other place) int {
	return cmp.Or(cmp.Compare(p.ticket, other.ticket), strings.Compare(p.waiter, other.waiter))
}

func (p place) value() string { return node.QueueEntry{Waiter: p.waiter}.Value() }
func (p place) reads() bool   { return node.Reader(p.value()) }
func (p place) isSet() bool   { return node.SetSize(p.value()) > 0 }
func (p place) agent() agent  { return agent{lockerOf(p.value()), node.Room(p.value())} }

// needs returns the number of slots that the waiter needs.
func (p place) needs() int { return max(1, node.SetSize(p.value())) }

func (p place) canUse(slot int) bool { return cmp.Or(node.Room(p.value()), node.MaxSlots) > slot }
func (p place) canBeHanded() bool    { return !p.reads() && !p.isSet() }

func lockerOf(value string) string { return value[:min(len(value), node.LockerID)] }

func (q *queue) clone() *queue {
	return &queue{slices.Clone(q.places), maps.Clone(q.agents), q.expires}
}

// queue returns the queue with this key, without what has lapsed.
func (s *Server) queue(key string) *queue {
	q := s.unpurged(key)
	now := s.millis()
	q.places = slices.DeleteFunc(q.places, func(p place) bool { return p.lapses <= now })
	maps.DeleteFunc(q.agents, func(_ agent, lapses int64) bool { return lapses <= now })
	return q
}

// unpurged returns the queue with this key. A new one is stored only when a place is added.
func (s *Server) unpurged(key string) *queue {
	q := s.Data.queues[key]
	if q == nil || s.millis() > q.expires {
		delete(s.Data.queues, key)
		return &queue{}
	}
	return q
}

func (s *Server) queueOfName(key string) *queue { return s.queue(node.QueueKey(key)) }

// queueKey returns the key of the queue that a request is about.
func queueKey(req *node.Request) string {
	if req.Slots > 0 {
		return node.QueuePrefix + node.Family(req.Key)
	}
	return node.QueueKey(req.Key)
}

// slotOf is the part of queue_of in queuekey.lua that recognises the key of a slot.
func slotOf(key string) (family string, slot int, ok bool) {
	family, slot, ok = node.ParseSlot(key)
	return family, slot, ok && slot >= 0 && slot <= 9999 && key == node.SlotKey(family, slot)
}

// stand puts places into a queue, or keeps them there, and returns the queue.
func (s *Server) stand(key string, places ...node.QueueEntry) *queue {
	q := s.queue(key)
	missing := waitersOf(places)
	q.removeAll(missing)
	for _, p := range slices.Backward(places) { // Of a waiter that is listed twice, the last entry counts.
		if missing[p.Waiter] {
			q.places = append(q.places, place{p.Waiter, p.Ticket, s.millis() + px(p.Live)})
			delete(missing, p.Waiter)
		}
	}
	slices.SortFunc(q.places, place.compare)
	q.expires = s.millis() + keptFor
	s.Data.queues[key] = q
	return q
}

func waitersOf(places []node.QueueEntry) map[string]bool {
	waiters := make(map[string]bool, len(places))
	for _, p := range places {
		waiters[p.Waiter] = true
	}
	return waiters
}

func (q *queue) has(waiter string) bool {
	return slices.ContainsFunc(q.places, func(p place) bool { return p.waiter == waiter })
}

func (q *queue) hasAgent(a agent) bool {
	_, found := q.agents[a]
	return found
}

// remove reports whether the waiter had a place.
func (q *queue) remove(waiter string) bool {
	before := len(q.places)
	q.places = slices.DeleteFunc(q.places, func(p place) bool { return p.waiter == waiter })
	return len(q.places) < before
}

func (q *queue) removeAll(waiters map[string]bool) {
	q.places = slices.DeleteFunc(q.places, func(p place) bool { return waiters[p.waiter] })
}

// firstFor returns the first place that can use a slot.
func (q *queue) firstFor(slot int) (first place, found bool) {
	for _, p := range q.places {
		if p.canUse(slot) {
			return p, true
		}
	}
	return place{}, false
}

// successor returns the first waiter for a slot if it can be handed the key, else "".
func (q *queue) successor(slot int) string {
	first, found := q.firstFor(slot)
	if !found || !first.canBeHanded() {
		return ""
	}
	return first.waiter
}

// tell sends a message to the Locker of a value, and reports whether it listens. more are the
// parts that only some messages have.
func (s *Server) tell(kind node.MessageKind, key, value string, token int64, next string, more ...string) bool {
	var b strings.Builder
	for _, part := range append([]string{text(s.micros()), string(kind), key, value, text(token), next}, more...) {
		b.WriteString(strconv.Itoa(len(part)))
		b.WriteByte(':')
		b.WriteString(part)
	}
	return s.Publish("redlock:"+lockerOf(value), b.String())
}

func (s *Server) tellFree(p place, key string) bool {
	return s.tell(node.Free, key, p.value(), 0, p.waiter)
}

// wake tells those who wait for a key that it has come free.
func (s *Server) wake(key string) {
	s.wakeIn(s.queueOfName(key), key, 0, false, nil)
	family, slot, ok := slotOf(key)
	if !ok {
		return
	}
	if v := s.vacancies(family); v != nil {
		v.add(slot)
	}
	s.wakeIn(s.queue(node.QueuePrefix+family), key, slot, false, nil)
}

// wakeIn is wake_in of queue.lua.
func (s *Server) wakeIn(q *queue, key string, slot int, onlyReaders bool, informed map[string]bool) {
	agentsTold := make(map[agent]bool)
	deaf := make(map[string]bool)
	for _, p := range q.places {
		if onlyReaders && !p.reads() {
			break
		}
		if !p.canUse(slot) || agentsTold[p.agent()] {
			continue
		}
		if !informed[p.waiter] && !s.tellFree(p, key) {
			deaf[p.waiter] = true
			continue
		}
		if !p.reads() {
			break
		}
		onlyReaders = true
		agentsTold[p.agent()] = q.hasAgent(p.agent())
	}
	q.removeAll(deaf)
}

// waited returns the time since the ticket of a place.
func (s *Server) waited(p place) time.Duration {
	return time.Duration(s.micros()-int64(p.ticket)) * time.Microsecond
}

func (s *Server) tryOvertakes(p place, standing node.Standing) bool {
	return standing == node.Trying && p.isSet() && s.waited(p) <= 2*time.Second
}

// overdue is that of queue.lua.
func (s *Server) overdue(q *queue, key string, slot int, standing node.Standing) bool {
	first, found := q.firstFor(slot)
	if !found || s.tryOvertakes(first, standing) {
		return false
	}
	return s.waited(first) > 50*time.Millisecond && s.tellFree(first, key)
}

// promised reports whether a key is free, but is left to a waiter.
func (s *Server) promised(key string, standing node.Standing) bool {
	_, taken := s.live(key)
	if taken || standing != node.Newcomer && standing != node.Trying {
		return false
	}
	if s.overdue(s.queueOfName(key), key, 0, standing) {
		return true
	}
	family, slot, ok := slotOf(key)
	return ok && s.overdue(s.queue(node.QueuePrefix+family), key, slot, standing)
}

// barred reports whether the queue keeps a new reader out.
func (s *Server) barred(key string, standing node.Standing) bool {
	if standing == node.InTurn {
		return false
	}
	first, found := s.queueOfName(key).firstFor(0)
	return found && !first.reads() && !s.tryOvertakes(first, standing)
}
