package longlocks

import "github.com/quorumlock/redlock/internal/test/fleetmodel"

const (
	twoHolders = "two holders"
	orphan     = "an orphan"
	falseLoss  = "Unlock reports the loss of a healthy lock"
)

// copyKept is the goal that a long lock is on a node after the pruning. The lower bits are the clients
// that hold the lock.
const copyKept = 1 << maxClients

// fleet is the fleet model. This file defines its clock, restarts and invariants.
type fleet struct {
	config
	stepper[state]
}

func (f *fleet) nodes(s *state) []node { return s.nodes[:f.size] }

func (f *fleet) Initial() (s state) {
	for i := range f.size {
		f.letVote(&s, i)
		if f.initialPlainNotes && i > 0 {
			s.nodes[i].plainNote = long
		}
	}
	s.nodes[0].durable = f.durableNode
	for c := range f.clients {
		s.clients[c].value = value(c)
	}
	return s
}

func (f *fleet) ID(s *state) uint64 { return fleetmodel.Hash(s.actors, f.nodes(s)) }

func (f *fleet) Describe(step fleetmodel.Step, s *state) string {
	return describe(step, f.nodes(s), (*node).String)
}

func (f *fleet) Steps(from *state, visit func(fleetmodel.Step, *state)) {
	f.begin(from, visit)
	f.step("one time unit passes", none, none, f.tick)
	for c := range f.clients {
		f.clientSteps(c)
	}
	for k := range from.catchUps {
		f.catchUpSteps(k)
	}
	for i := range f.size {
		f.beginCatchUps(i)
		f.lateReleaseSteps(i)
		f.liftStep(i)
		if f.mayRestart(i) {
			f.restarts(i)
		}
	}
}

func (f *fleet) mayRestart(i int) bool {
	if f.rolling {
		isBusy := func(n *node) bool { return n.age == 0 || n.age >= short && !n.votes() }
		return count(f.nodes(f.from), isBusy) == 0
	}
	return f.majorityRestarts || f.otherVoters(i) >= f.majority()
}

// liftStep lifts a barrier, as any extension, Resume or release may.
func (f *fleet) liftStep(i int) {
	n := &f.from.nodes[i]
	if !f.liftsBarriers || !n.barrier || f.competes(n) && f.mutation != barrierLiftedDuringConflict {
		return
	}
	f.step("its barrier is lifted", none, i, func(s *state) {
		lifted := &s.nodes[i]
		lifted.barrier = false
		for v := value(0); f.competes(lifted); v++ {
			lifted.remove(v)
		}
	})
}

// otherVoters returns how many nodes other than node i vote.
func (f *fleet) otherVoters(i int) int {
	voters := count(f.nodes(f.from), (*node).votes)
	if f.from.nodes[i].votes() {
		return voters - 1
	}
	return voters
}

func (f *fleet) tick(s *state) {
	for i := range f.size {
		n := &s.nodes[i]
		n.tick()
		if f.alwaysNoted && n.votes() {
			n.note = long
		}
		if n.age < f.oldestAge() {
			n.age++
		}
		if n.age == 1 {
			f.beginQuarantine(s, i)
		}
	}
	for c := range f.clients {
		f.tickClient(s, c)
	}
}

func (f *fleet) restarts(i int) {
	n := &f.from.nodes[i]
	for _, loss := range f.losses {
		switch {
		case loss == losesNothing || n.durable:
			f.restart(i, losesNothing, n.data)
		case loss == losesAll:
			f.restart(i, loss, data{})
		case loss == losesLastGrants:
			f.restart(i, loss, data{note: n.note, plainNote: n.plainNote})
		case loss == evictsKey:
			kept := n.data
			kept.key = times{}
			kept.barrier = false
			f.restart(i, loss, kept)
		case loss == evictsRecord:
			kept := n.data
			kept.restorable = 0
			f.restart(i, loss, kept)
		case loss == loadsSnapshot:
			f.restartsFromSnapshots(i)
		}
	}
}

// restartsFromSnapshots restarts node i with any long lock that has existed, at its full TTL.
func (f *fleet) restartsFromSnapshots(i int) {
	for c, behaviour := range f.clients {
		if f.from.clients[c].stage == idle || behaviour.ttl != long {
			continue
		}
		var snapshot data
		snapshot.key[c] = long
		snapshot.list[c] = long
		f.restart(i, loadsSnapshot, snapshot)
	}
}

// restart also ends the catch-ups for the node, which would refuse their writes.
func (f *fleet) restart(i int, loss loss, kept data) {
	f.step(string(loss), none, i, func(s *state) {
		n := &s.nodes[i]
		n.data = kept
		n.age = 0
		for k, isTarget := range n.targetOf {
			if isTarget {
				s.endCatchUp(k)
			}
		}
	})
}

func (f *fleet) Violation(s *state) string {
	for c := range f.clients {
		self := &s.clients[c]
		if self.validity > 0 && f.hasConflict(s, c) {
			return twoHolders
		}
		if self.validity > 0 && f.liftsBarriers && f.unlockFailsAtBarriers(s, self.value) {
			return falseLoss
		}
		if self.stage == finished && self.tombstones >= f.tombstones && f.hasOrphan(s, self.value) {
			return orphan
		}
	}
	return noViolation
}

// hasConflict reports whether a client that conflicts with holder c also holds the lock, or could acquire it now.
func (f *fleet) hasConflict(s *state, c int) bool {
	shares := f.shares(s, c)
	for other := range f.clients {
		if other != c && s.clients[other].validity > 0 && !(shares && f.shares(s, other)) {
			return true
		}
	}
	admitsConflict := func(n *node) bool { return n.votes() && f.admits(n, !shares) }
	return count(f.nodes(s), admitsConflict) >= f.majority()
}

// unlockFailsAtBarriers reports whether a majority has v without a conflicting value, but no majority would confirm its
// release.
func (f *fleet) unlockFailsAtBarriers(s *state, v value) bool {
	having := count(f.nodes(s), func(n *node) bool { return n.key[v] > 0 && !f.competes(n) })
	confirming := count(f.nodes(s), func(n *node) bool { return f.confirmsRelease(n, v) })
	return having >= f.majority() && confirming < f.majority()
}

// hasOrphan reports whether a released value is on more voters than its release can explain.
func (f *fleet) hasOrphan(s *state, v value) bool {
	if f.releases == atAnyTime || f.releases == reachNone && v != original {
		return false
	}
	votersWithValue := count(f.nodes(s), func(n *node) bool {
		return n.votes() && (n.key[v] > short || n.key[v] > 0 && n.isListed(v))
	})
	if f.releases == missOne {
		return votersWithValue >= f.majority()
	}
	return votersWithValue > 0
}

func (f *fleet) Goals(s *state) (goals uint) {
	for c, self := range s.clients {
		if self.validity > 0 {
			goals |= 1 << c
		}
	}
	for k, catchUp := range s.catchUps {
		if catchUp.phase == pruned && s.nodes[s.target(k)].list != (times{}) {
			goals |= copyKept
		}
	}
	return goals
}

// allGoals returns the goals that a case must reach.
func (f *fleet) allGoals() (goals uint) {
	for c, behaviour := range f.clients {
		goals |= 1 << c
		if behaviour.ttl == long && !f.waitingOnly {
			goals |= copyKept
		}
	}
	return goals
}
