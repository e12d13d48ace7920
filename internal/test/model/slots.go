package model

import (
	"github.com/quorumlock/redlock/internal/protocol"
)

func (s *Server) slots(req *protocol.Request) any {
	free, left := s.freeSlots(req.Key, req.Slots, req.FirstSlot)
	hasSpare := s.queue(queueKey(req.Key, req.Slots)).hasSpareSlots(len(free))
	return []any{left, integerList(free), boolResult(hasSpare)}
}

// withListing appends the listing of a semaphore to the result of an acquire, if that refuses a guessed slot.
func (s *Server) withListing(acquire *protocol.Request, result any) any {
	list, isList := result.([]any)
	if !isList || acquire.Slots == 0 {
		return result
	}
	if _, isRefusal := list[0].(int64); !isRefusal {
		return result
	}
	key := acquire.Key
	if acquire.Op == protocol.OpAcquireAll {
		key = acquire.All[0].Key
	}
	family, _, _ := slotOf(key)
	return append(list, s.slots(&protocol.Request{Key: family, Slots: acquire.Slots}))
}

// hasSpareSlots reports whether nobody waits, or more slots are free than the waiters need.
func (q *queue) hasSpareSlots(free int) bool {
	needed := 0
	for _, entry := range q.inLine() {
		needed += entry.slotsNeeded()
	}
	return needed == 0 || needed < free
}
