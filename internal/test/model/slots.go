package model

import (
	"github.com/quorumlock/redlock/internal/protocol"
)

func (s *Server) slots(req *protocol.Request) any {
	free, left := s.freeSlots(req.Key, req.Slots, req.FirstSlot)
	hasSpare := s.queue(queueKey(req.Key, req.Slots)).hasSpareSlots(len(free))
	return []any{left, integerList(free), boolResult(hasSpare)}
}

// hasSpareSlots reports whether nobody waits, or more slots are free than the waiters need.
func (q *queue) hasSpareSlots(free int) bool {
	needed := 0
	for _, entry := range q.inLine() {
		needed += entry.slotsNeeded()
	}
	return needed == 0 || needed < free
}
