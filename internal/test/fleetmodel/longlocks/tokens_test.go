package longlocks

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/test/fleetmodel"
)

// This file contains the fencing token model (R10, R15). All its locks are long, so they never expire, and only a
// release or a restart removes a lock from a node. Clients propose no token and floors ignore the clocks, because both
// would hide a broken rule for as long as the clocks agree.

const tokenTooLow = "a token is too low"

const tokenNodes = 3

// A tokenMutation changes one rule of the token model.
type tokenMutation uint8

const (
	copyReplacesFloor tokenMutation = iota + 1
	floorFromOneSource
	floorIgnoresOwnCounter
	lateWriteBack
	readersShareBelowFloor
)

type tokenNode struct {
	// key has the clients whose values are in the key. If they compete, it is a barrier.
	key            [maxClients]bool
	barrier        bool
	counter, floor uint8
	restarted      bool

	// answers has the token that the node is known to have, in each client's round.
	answers [maxClients]uint8

	// read is true if the current part of the catch-up has read the node.
	read bool
}

type tokenClient struct {
	stage stage

	// token is 0 until a majority has granted the lock.
	token uint8

	// mustExceed is the highest token of those earlier holders that the client excludes.
	mustExceed uint8
}

// tokenCatchUp is the catch-up of the one node that may be restarted at a time. It reads the counters
// first and the lists afterwards, so it may copy a lock whose token is above its floor.
type tokenCatchUp struct {
	hasFloor bool
	floor    uint8
}

type tokenActors struct {
	clients  [maxClients]tokenClient
	catchUp  tokenCatchUp
	restarts uint8
}

type tokenState struct {
	nodes [tokenNodes]tokenNode
	tokenActors
}

type tokens struct {
	clients []behaviour

	// maxRestarts bounds the state space.
	maxRestarts uint8
	mutation    tokenMutation
	stepper[tokenState]
}

func (m *tokens) Initial() tokenState { return tokenState{} }

func (m *tokens) ID(s *tokenState) uint64 { return fleetmodel.Hash(s.tokenActors, s.nodes[:]) }

func (m *tokens) Describe(step fleetmodel.Step, s *tokenState) string {
	return describe(step, s.nodes[:], func(n *tokenNode) string {
		return fmt.Sprintf("key %v, counter %d, floor %d", n.key, n.counter, n.floor)
	})
}

func (m *tokens) Violation(s *tokenState) string {
	for _, self := range s.clients {
		if self.stage == holding && self.token <= self.mustExceed {
			return tokenTooLow
		}
	}
	return noViolation
}

func (m *tokens) Goals(s *tokenState) (holders uint) {
	for c, self := range s.clients {
		if self.stage == holding {
			holders |= 1 << c
		}
	}
	return holders
}

func (m *tokens) Steps(from *tokenState, visit func(fleetmodel.Step, *tokenState)) {
	m.begin(from, visit)
	for c := range m.clients {
		m.clientSteps(c)
	}
	for i := range from.nodes {
		if from.nodes[i].restarted {
			m.catchUpSteps(i)
			return
		}
	}
	if from.restarts == m.maxRestarts {
		return
	}
	for i, n := range from.nodes {
		m.restart(i, losesNothing, n)
		m.restart(i, losesAll, tokenNode{answers: n.answers})
	}
}

func (m *tokens) restart(i int, loss loss, kept tokenNode) {
	m.step(string(loss), none, i, func(s *tokenState) {
		s.restarts++
		s.nodes[i] = kept
		s.nodes[i].restarted = true
	})
}

func (m *tokens) clientSteps(c int) {
	self := &m.from.clients[c]
	if self.stage == acquiring || self.stage == holding {
		m.step("gives up", c, none, func(s *tokenState) {
			s.clients[c] = tokenClient{stage: finished}
			s.forgetAnswers(c)
		})
	}
	for i := range m.from.nodes {
		n := &m.from.nodes[i]
		hasValue := n.key[c] && !n.barrier
		switch {
		case self.stage == finished && n.key[c]:
			m.step("releases", c, i, func(s *tokenState) { s.nodes[i].release(c) })
		case self.stage == finished:
		case self.token != 0 && hasValue:
			m.step("writes its token back, or renews", c, i, func(s *tokenState) {
				raise(&s.nodes[i].counter, self.token)
				m.countAnswer(s, c, i, self.token)
			})
		case self.token == 0 && !n.restarted && n.answers[c] == 0 && (hasValue || m.admits(n, c)):
			m.step("is granted", c, i, func(s *tokenState) {
				s.clients[c].stage = acquiring
				m.countAnswer(s, c, i, m.grant(&s.nodes[i], c))
			})
		}
	}
}

func (n *tokenNode) isFree() bool { return n.key == [maxClients]bool{} }

func (n *tokenNode) release(c int) {
	n.key[c] = false
	n.barrier = n.barrier && !n.isFree()
}

func (s *tokenState) forgetAnswers(c int) {
	for i := range s.nodes {
		s.nodes[i].answers[c] = 0
	}
}

func (m *tokens) excludes(c, other int) bool { return !m.clients[c].reader || !m.clients[other].reader }

func (m *tokens) admits(n *tokenNode, c int) bool {
	for other, inKey := range n.key {
		if inKey && (n.barrier || m.excludes(c, other)) {
			return false
		}
	}
	return true
}

// grant returns the node's token. A reader that joins others shares a counter that is above the floor.
func (m *tokens) grant(n *tokenNode, c int) uint8 {
	joins := m.clients[c].reader && !n.isFree()
	n.key[c] = true
	switch {
	case joins && m.mutation == readersShareBelowFloor:
		raise(&n.counter, 1)
	case !joins || n.counter <= n.floor:
		n.counter = max(n.counter, n.floor) + 1
	}
	return n.counter
}

// countAnswer takes the highest answer of the first majority as the token. The client holds the lock
// once a majority has that token.
func (m *tokens) countAnswer(s *tokenState, c, i int, answer uint8) {
	self := &s.clients[c]
	if self.stage == holding {
		return
	}
	s.nodes[i].answers[c] = answer
	if count(s.nodes[:], func(n *tokenNode) bool { return n.answers[c] > 0 }) <= tokenNodes/2 {
		return
	}
	for _, n := range s.nodes {
		raise(&self.token, n.answers[c])
	}
	if count(s.nodes[:], func(n *tokenNode) bool { return n.answers[c] == self.token }) <= tokenNodes/2 {
		return
	}
	self.stage = holding
	s.forgetAnswers(c)
	for later := range m.clients {
		if s.clients[later].stage < holding && m.excludes(c, later) {
			raise(&s.clients[later].mustExceed, self.token)
		}
	}
}

// isInQuarantine reports whether a round that counts node n from before its restart may still be won.
// The time limit of a round includes writing the token back.
func (m *tokens) isInQuarantine(n *tokenNode) bool {
	for c, answer := range n.answers {
		writesBack := m.from.clients[c].token != 0
		if answer > 0 && !(writesBack && m.mutation == lateWriteBack) {
			return true
		}
	}
	return false
}

func (m *tokens) catchUpSteps(target int) {
	catchUp := m.from.catchUp
	read := count(m.from.nodes[:], func(n *tokenNode) bool { return n.read })
	if catchUp == (tokenCatchUp{}) && read == 0 && m.isInQuarantine(&m.from.nodes[target]) {
		return
	}
	for i := range m.from.nodes {
		if i != target && !m.from.nodes[i].read {
			m.step("a catch-up reads it", none, i, func(s *tokenState) { m.read(s, i, target) })
		}
	}
	readAll := read == tokenNodes-1
	switch {
	case !catchUp.hasFloor && (readAll || read > 0 && m.mutation == floorFromOneSource):
		m.step("a catch-up has its floor", none, target, func(s *tokenState) {
			s.catchUp.hasFloor = true
			s.forgetReads()
		})
	case readAll:
		m.step("a catch-up lets it vote", none, target, func(s *tokenState) {
			n := &s.nodes[target]
			n.restarted = false
			n.floor = catchUp.floor
			// A writer may have stored its token through a copy, since the floor was read. A reader that
			// joins a copied reader must not share that token.
			if m.mutation != floorIgnoresOwnCounter {
				raise(&n.floor, n.counter)
			}
			if m.mutation == copyReplacesFloor && !n.isFree() {
				n.floor = 0
			}
			s.catchUp = tokenCatchUp{}
			s.forgetReads()
		})
	}
}

// read takes the counter of node i for the floor, or later copies its values. A copy touches no counter.
func (m *tokens) read(s *tokenState, i, target int) {
	source := &s.nodes[i]
	source.read = true
	if !s.catchUp.hasFloor {
		raise(&s.catchUp.floor, max(source.counter, source.floor))
		return
	}
	n := &s.nodes[target]
	for c, inKey := range source.key {
		if inKey && !n.key[c] {
			n.barrier = !m.admits(n, c)
			n.key[c] = true
		}
	}
}

func (s *tokenState) forgetReads() {
	for i := range s.nodes {
		s.nodes[i].read = false
	}
}

// A holder's fencing token exceeds the token of every earlier conflicting holder, even when catch-ups copy locks to
// restarted nodes. Each mutation changes one rule and must produce a token that is too low.
func TestTokens(t *testing.T) {
	for _, c := range []struct {
		name      string
		slow      bool
		violation string
		tokens
	}{
		{"a writer and a reader, one restart", quick, noViolation, tokens{clients: clients(lease, reader), maxRestarts: 1}},
		{"two writers", slow, noViolation, tokens{clients: clients(lease, lease), maxRestarts: 3}},
		{"a writer and a reader", slow, noViolation, tokens{clients: clients(lease, reader), maxRestarts: 3}},
		{"three writers", slow, noViolation, tokens{clients: clients(lease, lease, lease), maxRestarts: 2}},
		{"two writers and a reader", slow, noViolation, tokens{clients: clients(lease, lease, reader), maxRestarts: 2}},
		{"a writer and two readers", slow, noViolation, tokens{clients: clients(lease, reader, reader), maxRestarts: 2}},
		{"mutation: a node with a copy needs no floor", quick, tokenTooLow, tokens{clients: clients(lease, lease), maxRestarts: 1, mutation: copyReplacesFloor}},
		{"mutation: one source is enough for the floor", quick, tokenTooLow, tokens{clients: clients(lease, lease), maxRestarts: 1, mutation: floorFromOneSource}},
		{"mutation: the floor may be below the node's own counter", quick, tokenTooLow, tokens{clients: clients(lease, reader), maxRestarts: 2, mutation: floorIgnoresOwnCounter}},
		{"mutation: a token may be written back after the limit of a round", quick, tokenTooLow, tokens{clients: clients(lease, lease, lease), maxRestarts: 1, mutation: lateWriteBack}},
		{"mutation: a reader shares a counter below the floor", quick, tokenTooLow, tokens{clients: clients(lease, reader, reader), maxRestarts: 1, mutation: readersShareBelowFloor}},
	} {
		everyClientHolds := uint(1)<<len(c.clients) - 1
		t.Run(c.name, func(t *testing.T) { checkModel(t, c.slow, &c.tokens, c.violation, everyClientHolds) })
	}
}
