package model

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// handoff releases a key and gives it to a waiter, as handoff.lua does.
func (s *Server) handoff(rules *protocol.Rules, req *protocol.Request) any {
	s.liftBarrier(req.Key)
	s.endLongLock(req.Key, req.Value, protocol.TombstoneOfRelease)
	e, found := s.lookup(req.Key)
	holderMatches := found && e.value == req.Value
	if found && !holderMatches {
		delete(s.Data.keys, replacementKey(req.Key, req.Value))
		return resultNo
	}
	handed := s.giveToWaiter(rules, req, holderMatches)
	if holderMatches && !handed {
		delete(s.Data.keys, req.Key)
		s.wakeWaiters(req.Key)
	}
	return boolResult(holderMatches)
}

// giveToWaiter gives the key to the successor, and reports whether that succeeded.
func (s *Server) giveToWaiter(rules *protocol.Rules, req *protocol.Request, holderMatches bool) bool {
	q := s.queue(queueKey(req.Key, req.Slots))
	permit := req.Slots > 0
	slot := 0
	if permit {
		_, slot, _ = keyspace.ParseSlot(req.Key)
	}
	next := queueEntry{waiter: cmp.Or(req.Next, q.successor(slot))}
	stillWaits := q.has(next.waiter) || q.hasAgent(next.agent())
	if req.Suffix != "" && !permit && !stillWaits {
		next.waiter = q.successor(slot)
	}
	value, ttl, ok := parseWaiterName(next.waiter)
	if !ok || !next.acceptsHandoff() || !next.canUse(slot) {
		return false
	}
	toAgent := req.Suffix != "" && q.hasAgent(next.agent())
	giver := agent{locker: lockerOf(req.Value), slots: req.Slots}
	if toAgent && permit && next.agent() != giver && q.hasTooManyUnconfirmed(next.agent(), req.Slots, s.nowMillis()) {
		return false
	}
	if toAgent {
		value = withSuffix(value, req.Suffix)
	} else if permit || !q.has(next.waiter) {
		return false
	}
	abstention, floor := s.checkGuard(rules)
	if abstention != nil || s.isLong(rules, ttl) {
		return false
	}
	served, competitor := q.findServedAndCompetitor(next, slot)
	if toAgent {
		q.remove(cmp.Or(served, next.waiter))
	} else {
		q.remove(next.waiter)
	}
	successor := ""
	if !permit {
		successor = q.successor(slot)
	}
	token := s.handoffToken(rules, req, floor, permit && holderMatches)
	if req.Slots > 1 {
		q.recordHandoff(giver, next.agent(), s.nowMillis())
	}
	if req.Slots > protocol.MaxSlotsReadDirectly {
		s.recordHandedKey(next.agent(), req.Key, ttl)
	}
	if !s.publish(protocol.MessageGranted, req.Key, value, token, successor, decimal(int64(competitor))) {
		return false
	}
	s.set(req.Key, value, ttl)
	s.Stats.Handoffs++
	return true
}

// withSuffix returns the value that the key gets when it is handed to the agent of the waiter with
// this value.
func withSuffix(value, suffix string) string {
	if i := strings.IndexByte(value, ':'); i >= 0 {
		suffix += value[i:]
	}
	return protocol.Stem(value) + suffix
}

// handoffToken returns the token of a handoff. new_token in handoff.lua explains why a permit keeps
// the proposed one.
func (s *Server) handoffToken(rules *protocol.Rules, req *protocol.Request, floor uint64, permitFromHolder bool) int64 {
	if rules.Fencing && permitFromHolder && floor < req.Token && req.Token <= s.tokenCap() {
		s.raiseCounterTo(req.Key, req.Token)
		return int64(req.Token)
	}
	return s.nextToken(rules, req.Key, req.Token, floor)
}

// findServedAndCompetitor returns the waiter that the agent of an entry will serve, and the ticket of the
// first waiter of another Locker; see handoff.lua.
func (q *queue) findServedAndCompetitor(named queueEntry, slot int) (served string, competitor uint64) {
	behindCompetitor := 0
	for _, entry := range q.inLine() {
		if lockerOf(entry.value()) != lockerOf(named.value()) {
			if competitor == 0 && entry.canUse(slot) {
				competitor = entry.ticket
			}
		} else if served == "" && entry.acceptsHandoff() && entry.agent() == named.agent() {
			served = entry.waiter
		}
		if competitor > 0 {
			behindCompetitor++
			if served != "" || named.agent().slots == 0 || behindCompetitor > 32 {
				break
			}
		}
	}
	return served, competitor
}

// hasTooManyUnconfirmed and recordHandoff mirror unconfirmed-permits.lua.
func (q *queue) hasTooManyUnconfirmed(a agent, slotCount int, nowMillis int64) bool {
	state := q.agents[a]
	sinceFirst := nowMillis - state.expires + toMillis(protocol.PermitConfirmationTimeout)
	limit := (slotCount + 1) / 2
	if sinceFirst < 20 {
		limit = (3*slotCount + 3) / 4
	}
	return state.unconfirmed >= min(max(3, limit), 1000)
}

func (q *queue) recordHandoff(giver, receiver agent, nowMillis int64) {
	const longestAgentLifetimeMillis = 3000
	state := q.agents[receiver]
	if giver == receiver && state.unconfirmed == 0 {
		return
	}
	state.expires = min(state.expires, nowMillis+toMillis(protocol.PermitConfirmationTimeout))
	state.unconfirmed++
	q.agents[receiver] = state
	if q.hasAgent(giver) {
		q.agents[giver] = agentState{expires: nowMillis + longestAgentLifetimeMillis}
	}
}

// relay asks the other Lockers that wait for a key to release a value, as relay-release.lua does.
func (s *Server) relay(req *protocol.Request) any {
	key := keyspace.Queue(req.Key)
	if family, _, isSlot := slotOf(req.Key); isSlot {
		key = keyspace.SemaphoreQueue(family)
	}
	isInformed := map[string]bool{lockerOf(req.Value): true}
	anyWasTold := false
	for _, entry := range s.queue(key).inLine() {
		locker := lockerOf(entry.value())
		if !isInformed[locker] && s.publishTo(locker, protocol.MessageRelay, req.Key, req.Value, 0, "") {
			anyWasTold = true
		}
		isInformed[locker] = true
	}
	return boolResult(anyWasTold)
}

// parseWaiterName is the reverse of [protocol.WaiterName]. ok is false if the text is no such name.
func parseWaiterName(name string) (value string, ttl time.Duration, ok bool) {
	digits, value, found := strings.Cut(name, "|")
	millis, err := strconv.ParseInt(digits, 10, 64)
	return value, time.Duration(millis) * time.Millisecond, found && err == nil
}
