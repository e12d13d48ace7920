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

	// roundTTL is what the round under way asks for, or 0 if there is none.
	roundTTL, roundAge uint8

	// hasReplaced is true once the client has begun a Resume or a Downgrade.
	hasReplaced bool

	// tombstones counts those that its release has left, in the cases that look for ghosts.
	tombstones uint8
}

// shares reports whether client c allows readers beside it. A Downgrade does so from its start.
func (f *fleet) shares(s *state, c int) bool {
	return f.clients[c].reader || f.clients[c].downgrades && s.clients[c].hasReplaced
}

func (f *fleet) clientSteps(c int) {
	me := &f.from.clients[c]
	if me.stage == holding {
		f.step("unlocks", c, nobody, func(s *state) { f.finish(s, c) })
	}
	if me.stage == idle && f.clients[c].handedFor > 0 {
		f.step("stops waiting", c, nobody, func(s *state) { f.finish(s, c) })
	}
	if me.roundTTL != 0 {
		f.step("gives up its round", c, nobody, func(s *state) { f.endRound(s, c) })
	}
	for i := range f.size {
		f.acquireStep(c, i)
		f.handOverStep(c, i)
		f.lateDeletionStep(c, i)
		f.extendSteps(c, i)
		f.replaceStep(c, i)
		f.releaseStep(c, i, value(c))
		if me.hasReplaced {
			f.releaseStep(c, i, successor)
		}
	}
}

// acquireStep is a grant. For a holder it is a late grant or a repair, which counts in no round.
func (f *fleet) acquireStep(c, i int) {
	me := &f.from.clients[c]
	n := &f.from.nodes[i]
	awaitsHandOver := f.clients[c].handedFor > 0 && me.stage != holding
	if !n.votes() || me.stage > holding || awaitsHandOver {
		return
	}
	// A request may find its own value, if a catch-up has copied that from a node which was faster.
	findsOwnValue := n.holds(me.value)
	if findsOwnValue && (me.stage != acquiring || n.countedBy[c]) {
		return
	}
	if !findsOwnValue && !f.admits(n, f.isReader(me.value)) {
		return
	}
	ttl := f.clients[c].ttl
	f.step("is granted", c, i, func(s *state) {
		if !findsOwnValue || f.draft != repeatedAcquireChangesNothing {
			f.set(&s.nodes[i], me.value, ttl)
		}
		if me.stage != holding {
			s.clients[c].stage = acquiring
			f.countVote(s, c, i, ttl)
		}
	})
}

// handOverStep is a hand-over on one node, which may come at any time after the previous holder's release there.
func (f *fleet) handOverStep(c, i int) {
	n := &f.from.nodes[i]
	ttl := f.clients[c].handedFor
	if ttl > 0 && n.votes() && n.isFree() {
		f.step("is handed the key", c, i, func(s *state) { f.set(&s.nodes[i], original, ttl) })
	}
}

// lateDeletionStep is a late grant to a holder, which a late ForceUnlock deletes again. Only a draft trusts the
// tombstone of that.
func (f *fleet) lateDeletionStep(c, i int) {
	me := &f.from.clients[c]
	if f.draft == oneForcedTombstoneCounts && me.stage == holding && f.from.nodes[i].isFree() {
		f.step("loses a late grant by force", c, i, func(s *state) { s.nodes[i].tombstones[me.value] = true })
	}
}

func (f *fleet) extendSteps(c, i int) {
	me := &f.from.clients[c]
	n := &f.from.nodes[i]
	if me.stage != holding || !n.holds(me.value) {
		return
	}
	older := f.clients[c].older
	for _, ttl := range f.clients[c].extensions {
		inOtherRound := me.roundTTL != 0 && me.roundTTL != ttl
		if inOtherRound || !f.confirmsExtension(n, me.value, ttl, older) {
			continue
		}
		action := "extends"
		if ttl == long {
			action = "extends for long"
		}
		f.step(action, c, i, func(s *state) {
			f.extend(&s.nodes[i], me.value, ttl, older)
			f.countVote(s, c, i, ttl)
		})
	}
}

// replaceStep is a Resume or a Downgrade on one node.
func (f *fleet) replaceStep(c, i int) {
	me := &f.from.clients[c]
	n := &f.from.nodes[i]
	mayBegin := f.clients[c].resumes && me.stage == holding && me.roundTTL == 0 && !me.hasReplaced
	mayBegin = mayBegin || f.clients[c].handedFor > 0 && me.stage == idle
	if !n.votes() || !n.holds(original) || !mayBegin && me.stage != replacing {
		return
	}
	f.step("replaces its value", c, i, func(s *state) {
		f.replace(&s.nodes[i])
		s.clients[c].stage = replacing
		s.clients[c].hasReplaced = true
		f.countVote(s, c, i, long)
	})
}

// releaseStep releases v on one node, if the client has given that value up. A value that was handed over may be
// released at any time, since a late message about it has no receiver.
func (f *fleet) releaseStep(c, i int, v value) {
	me := &f.from.clients[c]
	givenUp := me.stage == finished || me.stage == holding && v != me.value
	givenUp = givenUp || f.clients[c].handedFor > 0 && v == original
	if f.releases != atAnyTime || !givenUp {
		return
	}
	n := &f.from.nodes[i]
	if n.key[v] == 0 && !n.isListed(v) && (v != original || n.restorable == 0) {
		return
	}
	undoesResume := v == successor && me.value == original && !f.clients[c].downgrades
	f.step("releases a value", c, i, func(s *state) {
		if undoesResume {
			f.restore(&s.nodes[i])
		}
		if undoesResume && f.draft != undoneResumeLeavesTombstone {
			f.releaseWithoutTombstone(&s.nodes[i], v)
		} else {
			f.release(&s.nodes[i], v)
		}
	})
}

// countVote counts node i in the client's round. A round begins with its first vote and is won with its
// last, since any other timing only shortens the validity.
func (f *fleet) countVote(s *state, c, i int, ttl uint8) {
	me := &s.clients[c]
	me.roundTTL = ttl
	s.nodes[i].countedBy[c] = true
	votes := count(f.nodes(s), func(n *node) bool { return n.countedBy[c] })
	durableMissing := count(f.nodes(s), func(n *node) bool { return n.durable && !n.countedBy[c] })
	if votes < f.majority() || durableMissing > 0 {
		return
	}
	if me.stage == replacing {
		me.value = successor
	}
	me.stage = holding
	raise(&me.validity, ttl-me.roundAge)
	f.endRound(s, c)
}

// endRound forgets the votes. A client that has not won its acquire, its Downgrade or the replacement of a
// hand-over is finished.
func (f *fleet) endRound(s *state, c int) {
	me := &s.clients[c]
	me.roundTTL = 0
	me.roundAge = 0
	for i := range f.size {
		s.nodes[i].countedBy[c] = false
	}
	mustReplace := f.clients[c].downgrades || f.clients[c].handedFor > 0
	switch {
	case me.stage == acquiring, me.stage == replacing && mustReplace:
		f.finish(s, c)
	case me.stage == replacing:
		me.stage = holding
	}
}

func (f *fleet) tickClient(s *state, c int) {
	me := &s.clients[c]
	limit := uint8(short)
	if f.draft == noRoundLimit {
		limit = me.roundTTL
	}
	if me.roundTTL != 0 {
		me.roundAge++
		if me.roundAge >= limit {
			f.endRound(s, c)
		}
	}
	if countDown(&me.validity) {
		f.finish(s, c)
	}
}

// finish ends the client's lock. In the cases that look for ghosts, it releases the value at once.
func (f *fleet) finish(s *state, c int) {
	me := &s.clients[c]
	me.stage = finished
	me.validity = 0
	f.endRound(s, c)
	if f.releases == atAnyTime || f.releases == reachNone {
		return
	}
	mustMiss := f.releases == missOne
	for i := range f.size {
		n := &s.nodes[i]
		switch {
		case mustMiss && n.holds(me.value):
			mustMiss = false
		case n.age == 0:
			// The node is still down.
		case f.releases == leaveEntries:
			n.remove(me.value)
		default:
			f.release(n, me.value)
		}
	}
	me.tombstones = uint8(count(f.nodes(s), func(n *node) bool { return n.tombstones[me.value] }))
}
