package model

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

func (s *Server) enter(req protocol.Enter) any {
	e, _ := s.lookup(req.Key)
	left := s.pttl(req.Key)
	holder := protocol.CutValue(e.value)
	first := false
	if s.holds(req.Key, req.Value) {
		holder = req.Value
	} else if req.Ticket != 0 {
		self := protocol.QueueEntry{Waiter: protocol.WaiterName(req.Value, req.TTL), Ticket: req.Ticket, Live: req.EntryLifetime}
		first = s.putEntries(keyspace.Queue(req.Key), self).isFirst(self.Waiter)
		switch {
		case protocol.IsReader(req.Value):
			first = first && (holder == "" || holder == protocol.ReadersMarker)
			if first && holder == protocol.ReadersMarker {
				left = pttlNoKey
				holder = ""
			}
		case first && holder != "" && holder != protocol.ReadersMarker:
			s.publish(protocol.MessageWaits, req.Key, holder, 0, self.Waiter)
		}
	}
	return []any{left, holder, decimal(s.nowMicros()), boolResult(first)}
}

// isFirst reports whether nobody waits before a waiter. A reader does not count other readers.
func (q *queue) isFirst(waiter string) bool {
	forReader := queueEntry{waiter: waiter}.isReader()
	for _, entry := range q.inLine() {
		if entry.waiter == waiter {
			return true
		}
		if !forReader || !entry.isReader() {
			return false
		}
	}
	return false
}

func (s *Server) leave(req protocol.Leave) any {
	wasQueued := s.queueWithExpired(keyspace.Queue(req.Key)).remove(protocol.WaiterName(req.Value, req.TTL))
	e, found := s.lookup(req.Key)
	if found && e.value == req.Value && !req.KeepLock {
		delete(s.Data.keys, req.Key)
		s.unlistLongLock(req.Key, req.Value)
		found = false
	}
	next := s.queueOfLock(req.Key).successor(0)
	shared := e.value == protocol.ReadersMarker
	switch {
	case !found && next != "", (!found || shared) && next == "" && !protocol.IsReader(req.Value):
		s.wakeWaiters(req.Key)
	case !shared && next != "":
		s.publish(protocol.MessageWaits, req.Key, protocol.CutValue(e.value), 0, next)
	}
	return boolResult(wasQueued)
}

func (s *Server) slots(req protocol.Slots) any {
	free, left := s.freeSlots(req.Family, req.SlotCount, req.FirstSlot)
	var first bool
	if req.Ticket == 0 {
		first = s.queue(queueKey(req.Family, req.SlotCount)).hasSpareSlots(len(free))
	} else {
		self := protocol.QueueEntry{Waiter: protocol.WaiterName(req.Value, req.TTL), Ticket: req.Ticket, Live: req.EntryLifetime}
		q := s.putEntries(queueKey(req.Family, req.SlotCount), self)
		entry, _ := q.firstFor(firstOrZero(free))
		first = q.entries[0].waiter == self.Waiter || entry.waiter == self.Waiter
	}
	return []any{left, integerList(free), decimal(s.nowMicros()), boolResult(first)}
}

// hasSpareSlots reports whether nobody waits, or more slots are free than the waiters need.
func (q *queue) hasSpareSlots(free int) bool {
	needed := 0
	for _, entry := range q.inLine() {
		needed += entry.slotsNeeded()
	}
	return needed == 0 || needed < free
}

func (s *Server) leaveSlots(req protocol.LeaveSlots) any {
	wasQueued := s.queueWithExpired(queueKey(req.Family, req.SlotCount)).remove(protocol.WaiterName(req.Value, req.TTL))
	q := s.queue(queueKey(req.Family, req.SlotCount))
	if free, _ := s.freeSlots(req.Family, req.SlotCount, 0); len(free) > 0 {
		s.wakeFirst(q, keyspace.Slot(req.Family, free[0]), free[0], false, nil)
	}
	return boolResult(wasQueued)
}
