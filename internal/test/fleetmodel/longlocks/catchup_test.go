package longlocks

import "slices"

// A method is the way in which a catch-up makes its node safe to vote.
type method uint8

const (
	// fromVoters copies from N - majority + 1 voters.
	fromVoters method = iota + 1

	// fromAll copies from all nodes, its own included, because too few vote.
	fromAll

	// byWaiting copies nothing and waits out the notes, because a node is unreachable or the copy has failed.
	byWaiting
)

type phase uint8

const (
	firstReading phase = iota
	secondReading
	pruned
)

// A catchUp is one client's attempt to end the quarantine of one node. The zero value is inactive.
type catchUp struct {
	method method
	phase  phase

	// surveyedAge is the age of the node before the others were read.
	surveyedAge uint8

	// answers and voters count the other nodes in the current reading.
	answers, voters uint8

	// found holds the live entries of the current reading. Entries of the first reading are removed as they are copied.
	found  times
	copied [len(times{})]bool

	// mustWait is true if a note stands for a lock that is not copied.
	mustWait bool
}

// target returns the node that catch-up k is for.
func (s *state) target(k int) int {
	return slices.IndexFunc(s.nodes[:], func(n node) bool { return n.targetOf[k] })
}

func (s *state) endReading(k int) {
	for i := range s.nodes {
		s.nodes[i].unreadBy[k] = false
	}
}

func (s *state) endCatchUp(k int) {
	s.endReading(k)
	s.nodes[s.target(k)].targetOf[k] = false
	s.catchUps[k] = catchUp{}
}

// beginCatchUps visits each way in which a client may start a catch-up for node i.
func (f *fleet) beginCatchUps(i int) {
	n := &f.from.nodes[i]
	if n.votes() || n.age < short && f.mutation != readingInQuarantine {
		return
	}
	k := slices.Index(f.from.catchUps[:], catchUp{})
	lacksTurn := f.oneCatchUpPerNode && slices.Contains(n.targetOf[:], true)
	if k < 0 || k > 0 && !f.concurrentCatchUps || lacksTurn {
		return
	}
	begin := func(action string, method method) {
		f.step(action, none, i, func(s *state) {
			s.catchUps[k] = catchUp{method: method, surveyedAge: n.age}
			s.nodes[i].targetOf[k] = true
			f.finishReleasesAfterReading(s, method)
			f.beginReading(s, k)
		})
	}
	switch {
	case f.waitingOnly:
	case f.otherVoters(i) < f.sourcesNeeded() && f.mutation != sourcesInQuarantine:
		begin("a catch-up begins to copy from all", fromAll)
	default:
		begin("a catch-up begins to copy from voters", fromVoters)
	}
	if f.mayWaitOutNotes() {
		begin("a catch-up begins that copies nothing", byWaiting)
	}
}

// beginReading marks the nodes that catch-up k may read. It reads them one by one, in any order.
func (f *fleet) beginReading(s *state, k int) {
	c := &s.catchUps[k]
	c.answers = 0
	c.voters = 0
	c.found = times{}
	readsOwnList := c.method == fromAll && f.mutation != ownListLeftOut || c.method == fromVoters && f.mutation == ownListIsSource
	for i := range f.size {
		n := &s.nodes[i]
		n.unreadBy[k] = readsOwnList || !n.targetOf[k]
	}
}

func (f *fleet) catchUpSteps(k int) {
	c := &f.from.catchUps[k]
	if *c == (catchUp{}) {
		return
	}
	target := f.from.target(k)
	f.step("a catch-up is abandoned", none, target, func(s *state) { s.endCatchUp(k) })
	for i := range f.size {
		f.readStep(k, i)
	}
	switch {
	case c.method == byWaiting:
		f.waitStep(k, target)
	case c.phase == pruned:
		f.voteStep(k, target, c.mustWait)
	case !f.hasReadEnough(k, target):
	case f.mutation == noCopy:
		f.voteStep(k, target, c.mustWait)
	case c.phase == secondReading:
		f.pruneStep(k, target)
	case c.found == times{}:
		f.secondReadingStep(k, target)
	default:
		f.copySteps(k, target)
	}
}

func (f *fleet) readStep(k, i int) {
	n := &f.from.nodes[i]
	method := f.from.catchUps[k].method
	countsAsVoter := !n.targetOf[k] && (n.votes() || f.mutation == sourcesInQuarantine)
	if !n.unreadBy[k] || method == fromVoters && !countsAsVoter && !n.targetOf[k] {
		return
	}
	f.step("a catch-up reads it", none, i, func(s *state) {
		s.nodes[i].unreadBy[k] = false
		c := &s.catchUps[k]
		if countsAsVoter && method != fromAll {
			c.voters++
		}
		// The notes are read only once, before anything is copied.
		if c.phase == firstReading && n.plainNote > 0 {
			c.mustWait = true
		}
		if method == byWaiting {
			c.answers++
			c.mustWait = c.mustWait || n.note > 0
			return
		}
		f.readList(c, n)
	})
}

func (f *fleet) readList(c *catchUp, n *node) {
	for v, left := range n.list {
		switch {
		case !f.isLive(n, value(v)):
		case c.phase == firstReading:
			raise(&c.found[v], left)
		case c.copied[v]:
			// The second reading needs no times, which would only multiply the states.
			c.found[v] = 1
		}
	}
}

func (f *fleet) hasReadAll(k int) bool {
	return count(f.nodes(f.from), func(n *node) bool { return n.unreadBy[k] }) == 0
}

func (f *fleet) hasReadEnough(k, target int) bool {
	c := &f.from.catchUps[k]
	switch {
	case c.method == fromAll && f.forceBootstrap:
		unread := count(f.nodes(f.from), func(n *node) bool { return n.unreadBy[k] })
		return !f.from.nodes[target].unreadBy[k] && f.size-unread >= f.majority()
	case c.method == fromAll:
		return f.hasReadAll(k)
	case f.from.nodes[target].unreadBy[k]:
		return false
	case f.mutation == oneSource:
		return c.voters > 0
	}
	return int(c.voters) >= f.sourcesNeeded()
}

// copySteps copies the values that were found, one by one and in any order.
func (f *fleet) copySteps(k, target int) {
	for v, left := range f.from.catchUps[k].found {
		if left == 0 {
			continue
		}
		f.step("a catch-up copies a value", none, target, func(s *state) {
			if !f.hasEnded(&s.nodes[target], value(v)) {
				f.copyValue(&s.nodes[target], value(v), left)
			}
			s.catchUps[k].found[v] = 0
			s.catchUps[k].copied[v] = true
			s.endReading(k)
		})
	}
}

func (f *fleet) secondReadingStep(k, target int) {
	f.step("a catch-up begins its second reading", none, target, func(s *state) {
		if f.mutation == noSecondReading {
			s.catchUps[k].phase = pruned
			return
		}
		s.catchUps[k].phase = secondReading
		f.beginReading(s, k)
	})
}

func (f *fleet) pruneStep(k, target int) {
	f.step("a catch-up prunes", none, target, func(s *state) {
		c := &s.catchUps[k]
		if f.mutation != tombstonesReadOnce {
			f.finishReleasesAfterReading(s, c.method)
		}
		f.prune(&s.nodes[target], c.found)
		*c = catchUp{method: c.method, phase: pruned, surveyedAge: c.surveyedAge, mustWait: c.mustWait}
		s.endReading(k)
	})
}

// waitStep ends a catch-up that copies nothing. Without enough voters, the node's own notes count too.
func (f *fleet) waitStep(k, target int) {
	c := &f.from.catchUps[k]
	own := &f.from.nodes[target]
	majorityAnswers := int(c.answers)+1 >= f.majority()
	switch {
	case int(c.voters) >= f.sourcesNeeded():
		f.voteStep(k, target, c.mustWait)
	case f.hasReadAll(k), f.unreachableNodes && majorityAnswers:
		f.voteStep(k, target, c.mustWait || own.note > 0 || own.plainNote > 0)
	}
}

func (f *fleet) voteStep(k, target int, mustWait bool) {
	if f.from.nodes[target].age < short || mustWait && f.from.catchUps[k].surveyedAge < long {
		return
	}
	f.step("a catch-up lets it vote", none, target, func(s *state) { f.letVote(s, target) })
}

// letVote also ends the catch-ups for the node, since a voter refuses their writes.
func (f *fleet) letVote(s *state, i int) {
	n := &s.nodes[i]
	n.age = voting
	if f.alwaysNoted {
		n.note = long
	}
	for k, isTarget := range n.targetOf {
		if isTarget && (f.mutation != copiesToVoters || s.catchUps[k].phase == pruned) {
			s.endCatchUp(k)
		}
	}
}
