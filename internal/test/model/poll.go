package model

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// poll refreshes the entries of one Locker and returns what is free, as poll.lua does.
func (s *Server) poll(rules *protocol.Rules, req *protocol.Request) any {
	abstention, floor := s.checkGuard(rules)
	hasRemoved := slices.ContainsFunc(req.QueueEntries, func(entry protocol.QueueEntry) bool {
		return entry.Live == 0 && s.queueWithExpired(queueKey(req.Key, req.Slots)).has(entry.Waiter)
	})
	s.updateEntries(req, abstention == nil)
	if abstention != nil {
		return abstention
	}
	q := s.queue(queueKey(req.Key, req.Slots))
	if req.Overload != "" && req.Announce == "" {
		s.announceOverload(req, q)
	}
	ownEntries := waitersOf(req.QueueEntries)
	if req.Slots == 0 {
		return s.pollLock(req, q, ownEntries, hasRemoved)
	}
	var counter uint64
	if rules.Fencing {
		counter = max(floor, s.Counter(req.Key))
	}
	free, left := s.freeSlots(req.Key, req.Slots, req.FirstSlot)
	others := []any{}
	for _, entry := range q.inLine() {
		if len(others)/2 >= len(free)+32 {
			break
		}
		if !ownEntries[entry.waiter] && entry.canUse(firstOrZero(free)) {
			others = append(others, entry.waiter, decimal(int64(entry.ticket)))
		}
	}
	if req.Announce != "" && len(free) > 0 {
		s.announceIdle(req, q, ownEntries, len(free))
	}
	if req.Wake {
		s.offerSlots(req.Key, q, ownEntries, free)
	}
	return []any{decimal(s.nowMicros()), decimal(int64(counter)), left, "", integerList(free), others, s.findHandedPermits(req)}
}

// updateEntries refreshes and removes the entries of a Poll. A node that does not vote removes them
// all.
func (s *Server) updateEntries(req *protocol.Request, votes bool) {
	var kept, removed []protocol.QueueEntry
	var longest time.Duration
	for _, entry := range req.QueueEntries {
		if entry.Live == 0 || !votes {
			removed = append(removed, entry)
			continue
		}
		kept = append(kept, entry)
		longest = max(longest, entry.Live)
	}
	key := queueKey(req.Key, req.Slots)
	self := agent{locker: req.Value, slots: req.Slots}
	if len(kept) == 0 {
		delete(s.queueWithExpired(key).agents, self)
	} else {
		q := s.putEntries(key, kept...)
		if q.agents == nil {
			q.agents = make(map[agent]agentState)
		}
		q.agents[self] = agentState{expires: s.nowMillis() + toMillis(longest)}
	}
	s.queueWithExpired(key).removeAll(waitersOf(removed))
}

// pollLock is the part of poll for a lock, as opposed to a semaphore.
func (s *Server) pollLock(req *protocol.Request, q *queue, ownEntries map[string]bool, hasRemoved bool) any {
	e, taken := s.lookup(req.Key)
	shared := e.value == protocol.ReadersMarker
	others := []any{}
	for _, entry := range q.othersAtLock(ownEntries) {
		others = append(others, entry.waiter, decimal(int64(entry.ticket)))
	}
	free := []int{0}
	left := pttlNoExpiry
	if taken {
		free = nil
		left = s.pttl(req.Key)
	}
	if req.Announce != "" && (!taken || shared) {
		s.announceIdle(req, q, ownEntries, len(free))
	}
	if taken && !shared {
		if hasRemoved || len(q.inLine()) > 0 && ownEntries[q.entries[0].waiter] {
			s.publish(protocol.MessageWaits, req.Key, protocol.CutValue(e.value), 0, q.successor(0))
		}
	} else if req.Wake {
		s.wakeFirst(q, req.Key, 0, shared, ownEntries)
	}
	return []any{decimal(s.nowMicros()), "0", left, protocol.CutValue(e.value), integerList(free), others, s.findHandedLock(req)}
}

// othersAtLock returns the entries of other waiters that affect whose turn it is; see others_at_lock in poll.lua.
func (q *queue) othersAtLock(ownEntries map[string]bool) (others []queueEntry) {
	for _, entry := range q.inLine() {
		if ownEntries[entry.waiter] {
			continue
		}
		if !entry.isReader() || len(others) == 0 {
			others = append(others, entry)
		}
		if !entry.isReader() {
			break
		}
	}
	return others
}

// announceIdle tells every other agent with a queued multi-lock that freeCount slots have been unused for too long.
func (s *Server) announceIdle(req *protocol.Request, q *queue, ownEntries map[string]bool, freeCount int) {
	agentsNotified := make(map[agent]bool)
	for _, entry := range q.entries {
		if entry.isMultiLock() && !ownEntries[entry.waiter] && !agentsNotified[entry.agent()] {
			agentsNotified[entry.agent()] = true
			s.publish(req.Announce, req.Key, entry.value(), int64(freeCount), entry.waiter)
		}
	}
}

// announceOverload forwards the notice of an overload to every other agent in the queue.
func (s *Server) announceOverload(req *protocol.Request, q *queue) {
	agentsSeen := map[agent]bool{{locker: req.Value, slots: req.Slots}: true}
	for _, entry := range q.inLine() {
		_, hasAgent := q.agents[entry.agent()]
		if hasAgent && !agentsSeen[entry.agent()] {
			s.publish(protocol.MessageOverload, req.Key, entry.value(), 0, req.Overload)
		}
		agentsSeen[entry.agent()] = true
	}
}

// offerSlots sends each of the first waiters a message about one free slot, at most four per Locker.
func (s *Server) offerSlots(family string, q *queue, ownEntries map[string]bool, free []int) {
	offers := make(map[string]int)
	freeCount := len(free)
	for _, entry := range q.inLine() {
		if len(free) == 0 {
			return
		}
		if !entry.canUse(free[0]) {
			continue
		}
		if freeCount-len(free) > protocol.MaxSlotsAheadOfFair && protocol.HasFairMark(entry.value()) {
			return
		}
		index := protocol.IndexOfSlotFor(protocol.QueueEntry{Waiter: entry.waiter, Ticket: entry.ticket}, free)
		if locker := lockerOf(entry.value()); !ownEntries[entry.waiter] && offers[locker] < 4 {
			offers[locker]++
			s.publishFree(entry, keyspace.Slot(family, free[index]))
		}
		free = slices.Concat(free[:index], free[min(index+entry.slotsNeeded(), len(free)):])
	}
}
