package fleetmodel

// quarantineSteps visits the steps in which client c starts or ends the quarantine of node i.
func (f *fleet) quarantineSteps(c, i int) {
	n := &f.from.nodes[i]
	settings := &f.clients[c]
	admit := func(maxTTL, quarantine uint8) {
		f.step("starts the quarantine", c, i, func(s *state) {
			to := &s.nodes[i]
			to.phase = quarantined
			to.maxTTL = maxTTL
			to.quarantine = quarantine
		})
	}
	switch {
	case n.phase > quarantined:
	case n.phase == stale:
		admit(n.maxTTL, max(n.longestTTL(), f.minQuarantine))
	case n.phase == empty:
		for _, maxTTL := range f.maxTTLGuesses(settings) {
			admit(maxTTL, max(maxTTL, f.minQuarantine))
		}
	case !f.from.catchUps[0].active:
		f.beginCatchUp(0, c, i)
	case !f.from.catchUps[1].active && f.concurrentCatchUps:
		f.beginCatchUp(1, c, i)
	}
}

func (f *fleet) beginCatchUp(k, c, i int) {
	f.step("begins a catch-up", c, i, func(s *state) {
		s.catchUps[k] = catchUp{active: true, age: s.nodes[i].age}
		s.nodes[i].targetOf |= 1 << k
		for j := range s.nodes {
			if j != i && s.nodes[j].usedBy>>c&1 == 1 {
				s.nodes[j].unreadBy |= 1 << k
			}
		}
	})
}

// catchUpSteps visits the next steps of catch-up k: reading a peer, giving up, or updating the target node.
func (f *fleet) catchUpSteps(k int) {
	job := f.from.catchUps[k]
	if !job.active {
		return
	}
	target, missing := 0, false
	for i := range f.from.nodes {
		n := &f.from.nodes[i]
		if n.targetOf>>k&1 == 1 {
			target = i
		}
		if n.unreadBy>>k&1 == 1 && n.phase != removed {
			missing = true
			f.step("a catch-up reads", None, i, func(s *state) {
				s.nodes[i].unreadBy &^= 1 << k
				s.catchUps[k].read(n)
			})
		}
	}
	f.step("a catch-up is abandoned", None, target, func(s *state) { s.endCatchUp(k) })
	enoughVoters := job.voters > uint8(f.nodes)-f.majority()
	if !enoughVoters && (job.replies+1 < f.majority() || missing && !f.unreachableNodes) {
		return
	}
	f.step("a catch-up writes", None, target, func(s *state) {
		n := &s.nodes[target]
		if f.mutation != ignorePeerMaxTTL {
			formerMaxTTL := n.maxTTL
			job.applyTo(n, enoughVoters, f.minQuarantine)
			if n.maxTTL < formerMaxTTL && f.mutation != catchUpForgetsFormerTTL {
				n.formerTTLs.put(formerMaxTTL)
			}
		}
		s.endCatchUp(k)
		if job.age >= n.quarantine {
			s.letVote(target)
		}
	})
}

func (job *catchUp) read(n *node) {
	largest := &job.nonVoting
	job.replies++
	if n.phase == voting {
		job.voters++
		largest = &job.voting
	}
	largest.maxTTL = max(largest.maxTTL, n.maxTTL)
	largest.longestTTL = max(largest.longestTTL, n.longestTTL())
}

// applyTo sets the MaxTTL and the quarantine of n from the replies of its peers. enoughVoters means that every majority
// includes one of the voters that replied.
func (job *catchUp) applyTo(n *node, enoughVoters bool, minQuarantine uint8) {
	maxTTL := job.voting.maxTTL
	if job.voters == 0 {
		maxTTL = max(n.maxTTL, job.nonVoting.maxTTL)
	}
	if !enoughVoters {
		n.quarantine = max(n.quarantine, job.nonVoting.longestTTL)
	} else if maxTTL < n.maxTTL {
		n.quarantine -= min(n.quarantine, n.maxTTL-maxTTL)
	}
	n.maxTTL = maxTTL
	n.quarantine = max(n.quarantine, minQuarantine, job.voting.longestTTL)
}

func (s *state) letVote(i int) {
	n := &s.nodes[i]
	n.phase = voting
	n.age = 0
	n.quarantine = 0
	s.cancelCatchUps(i)
}

// cancelCatchUps ends the catch-ups for node i, which would ignore their writes.
func (s *state) cancelCatchUps(i int) {
	for k := range s.catchUps {
		if s.nodes[i].targetOf>>k&1 == 1 {
			s.endCatchUp(k)
		}
	}
}

func (s *state) endCatchUp(k int) {
	s.catchUps[k] = catchUp{}
	for i := range s.nodes {
		s.nodes[i].targetOf &^= 1 << k
		s.nodes[i].unreadBy &^= 1 << k
	}
}
