package longlocks

type stage uint8

const (
	idle stage = iota
	acquiring
	holding
	replacing
	finished
)

type client struct {
	stage    stage
	value    value
	validity uint8

	// roundTTL is the TTL that the current round requests, or 0 between rounds.
	roundTTL, roundAge uint8

	// hasReplaced is true once the client has begun a Resume or a Downgrade.
	hasReplaced bool

	// tombstones is the number of tombstones that the client's release left, in cases that check for orphans.
	tombstones uint8
}

// shares reports whether client c allows concurrent readers. A Downgrade does so from its start.
func (f *fleet) shares(s *state, c int) bool {
	return f.clients[c].reader || f.clients[c].downgrades && s.clients[c].hasReplaced
}

func (f *fleet) clientSteps(c int) {
	self := &f.from.clients[c]
	if self.stage == holding {
		f.step("unlocks", c, none, func(s *state) { f.finish(s, c) })
	}
	if self.stage == idle && f.clients[c].handoffTTL > 0 {
		f.step("stops waiting", c, none, func(s *state) { f.finish(s, c) })
	}
	if self.roundTTL != 0 {
		f.step("gives up its round", c, none, func(s *state) { f.endRound(s, c) })
	}
	for i := range f.size {
		f.acquireStep(c, i)
		f.handoffStep(c, i)
		f.lateDeletionStep(c, i)
		f.extendSteps(c, i)
		f.replaceStep(c, i)
		f.releaseStep(c, i, value(c))
		if self.hasReplaced {
			f.releaseStep(c, i, successor)
		}
	}
}

// acquireStep lets node i grant the lock. For a holder, this is a late grant or a repair, which counts in no round.
func (f *fleet) acquireStep(c, i int) {
	self := &f.from.clients[c]
	n := &f.from.nodes[i]
	awaitsHandoff := f.clients[c].handoffTTL > 0 && self.stage != holding
	if !n.votes() || self.stage > holding || awaitsHandoff {
		return
	}
	// A request may find its own value, if a catch-up has copied the value from a faster node.
	findsOwnValue := n.holds(self.value)
	if findsOwnValue && (self.stage != acquiring || n.countedBy[c]) {
		return
	}
	if !findsOwnValue && !f.admits(n, f.isReader(self.value)) {
		return
	}
	ttl := f.clients[c].ttl
	f.step("is granted", c, i, func(s *state) {
		if !findsOwnValue || f.mutation != repeatedAcquireChangesNothing {
			f.set(&s.nodes[i], self.value, ttl)
		}
		if self.stage != holding {
			s.clients[c].stage = acquiring
			f.countVote(s, c, i, ttl)
		}
	})
}

// handoffStep is a handoff on one node, which may come at any time after the previous holder's release there.
func (f *fleet) handoffStep(c, i int) {
	n := &f.from.nodes[i]
	ttl := f.clients[c].handoffTTL
	if ttl > 0 && n.votes() && n.isFree() {
		f.step("is handed the key", c, i, func(s *state) { f.set(&s.nodes[i], original, ttl) })
	}
}

// lateDeletionStep models a late grant to a holder, which a late ForceUnlock deletes again. Only a mutation trusts the
// resulting tombstone.
func (f *fleet) lateDeletionStep(c, i int) {
	self := &f.from.clients[c]
	if f.mutation == oneForcedTombstoneCounts && self.stage == holding && f.from.nodes[i].isFree() {
		f.step("loses a late grant by force", c, i, func(s *state) { s.nodes[i].tombstones[self.value] = true })
	}
}

func (f *fleet) extendSteps(c, i int) {
	self := &f.from.clients[c]
	n := &f.from.nodes[i]
	if self.stage != holding || !n.holds(self.value) {
		return
	}
	for _, ttl := range f.clients[c].extensions {
		inOtherRound := self.roundTTL != 0 && self.roundTTL != ttl
		if inOtherRound || !f.confirmsExtension(n, self.value, ttl) {
			continue
		}
		action := "extends"
		if ttl == long {
			action = "extends for long"
		}
		f.step(action, c, i, func(s *state) {
			f.extend(&s.nodes[i], self.value, ttl)
			f.countVote(s, c, i, ttl)
		})
	}
}

// replaceStep is a Resume or a Downgrade on one node.
func (f *fleet) replaceStep(c, i int) {
	self := &f.from.clients[c]
	n := &f.from.nodes[i]
	mayBegin := f.clients[c].resumes && self.stage == holding && self.roundTTL == 0 && !self.hasReplaced
	mayBegin = mayBegin || f.clients[c].handoffTTL > 0 && self.stage == idle
	if !n.votes() || !n.holds(original) || !mayBegin && self.stage != replacing {
		return
	}
	f.step("replaces its value", c, i, func(s *state) {
		f.replace(&s.nodes[i])
		s.clients[c].stage = replacing
		s.clients[c].hasReplaced = true
		f.countVote(s, c, i, long)
	})
}

// releaseStep releases v on one node, if the client has given that value up. A value that was handed off may be
// released at any time, since a late message about it has no receiver.
func (f *fleet) releaseStep(c, i int, v value) {
	self := &f.from.clients[c]
	givenUp := self.stage == finished || self.stage == holding && v != self.value
	givenUp = givenUp || f.clients[c].handoffTTL > 0 && v == original
	if f.releases != atAnyTime || !givenUp {
		return
	}
	n := &f.from.nodes[i]
	if n.key[v] == 0 && !n.isListed(v) && (v != original || n.restorable == 0) {
		return
	}
	undoesResume := v == successor && self.value == original && !f.clients[c].downgrades
	f.step("releases a value", c, i, func(s *state) {
		if undoesResume {
			f.restore(&s.nodes[i])
		}
		if undoesResume && f.mutation != undoneResumeLeavesTombstone {
			f.releaseWithoutTombstone(&s.nodes[i], v)
		} else {
			f.release(&s.nodes[i], v)
		}
	})
}

// countVote counts node i in the client's round. A round begins with its first vote and is won with its
// last, since any other timing only shortens the validity.
func (f *fleet) countVote(s *state, c, i int, ttl uint8) {
	self := &s.clients[c]
	self.roundTTL = ttl
	s.nodes[i].countedBy[c] = true
	votes := count(f.nodes(s), func(n *node) bool { return n.countedBy[c] })
	durableMissing := count(f.nodes(s), func(n *node) bool { return n.durable && !n.countedBy[c] })
	if votes < f.majority() || durableMissing > 0 {
		return
	}
	if self.stage == replacing {
		self.value = successor
	}
	self.stage = holding
	raise(&self.validity, ttl-self.roundAge)
	f.endRound(s, c)
}

// endRound forgets the votes. A client that has not won its acquire, its Downgrade or the replacement of a
// handoff is finished.
func (f *fleet) endRound(s *state, c int) {
	self := &s.clients[c]
	self.roundTTL = 0
	self.roundAge = 0
	for i := range f.size {
		s.nodes[i].countedBy[c] = false
	}
	mustReplace := f.clients[c].downgrades || f.clients[c].handoffTTL > 0
	switch {
	case self.stage == acquiring, self.stage == replacing && mustReplace:
		f.finish(s, c)
	case self.stage == replacing:
		self.stage = holding
	}
}

func (f *fleet) tickClient(s *state, c int) {
	self := &s.clients[c]
	limit := uint8(short)
	if f.mutation == noRoundLimit {
		limit = self.roundTTL
	}
	if self.roundTTL != 0 {
		self.roundAge++
		if self.roundAge >= limit {
			f.endRound(s, c)
		}
	}
	if countDown(&self.validity) {
		f.finish(s, c)
	}
}

// finish makes the client give up its lock. In cases that check for orphans, it releases the value immediately.
func (f *fleet) finish(s *state, c int) {
	self := &s.clients[c]
	self.stage = finished
	self.validity = 0
	f.endRound(s, c)
	if f.releases == atAnyTime || f.releases == reachNone {
		return
	}
	mustMiss := f.releases == missOne
	for i := range f.size {
		n := &s.nodes[i]
		switch {
		case mustMiss && n.holds(self.value):
			mustMiss = false
		case n.age == 0:
			// The node is still down.
		case f.releases == leaveEntries:
			n.remove(self.value)
		default:
			f.release(n, self.value)
		}
	}
	self.tombstones = uint8(count(f.nodes(s), func(n *node) bool { return n.tombstones[self.value] }))
}
