package fleetmodel

// quarantineSteps are what client c does for a node that does not vote.
func (w *walk) quarantineSteps(c, i int) {
	n, my := &w.from.nodes[i], &w.clients[c]
	admit := func(m, wait uint8) {
		w.step("admits", c, i, func(s *state) {
			to := &s.nodes[i]
			to.phase, to.m, to.wait = quarantined, m, wait
		})
	}
	switch {
	case n.phase > quarantined:
	case n.phase < quarantined && my.old:
		admit(my.ttl, my.ttl)
	case n.phase == stale:
		admit(n.m, max(n.bound(), w.least))
	case n.phase == empty:
		for _, m := range w.guesses(my) {
			admit(m, max(m, w.least))
		}
	case my.old:
		if n.m == my.ttl && n.age >= n.wait {
			w.step("lets vote", c, i, func(s *state) { s.letVote(i) })
		}
	case !w.from.settles[0].active:
		w.beginSettle(0, c, i)
	case !w.from.settles[1].active && w.overlap:
		w.beginSettle(1, c, i)
	}
}

func (w *walk) beginSettle(k, c, i int) {
	w.step("notes the age", c, i, func(s *state) {
		s.settles[k] = settle{active: true, age: s.nodes[i].age}
		s.nodes[i].target |= 1 << k
		for j := range s.nodes {
			if j != i && s.nodes[j].listed>>c&1 == 1 {
				s.nodes[j].unread |= 1 << k
			}
		}
	})
}

func (w *walk) settleSteps(k int) {
	job := w.from.settles[k]
	if !job.active {
		return
	}
	target, missing := 0, false
	for i := range w.from.nodes {
		n := &w.from.nodes[i]
		if n.target>>k&1 == 1 {
			target = i
		}
		if n.unread>>k&1 == 1 && n.phase != off {
			missing = true
			w.step("a settle reads", -1, i, func(s *state) { s.nodes[i].unread &^= 1 << k; s.settles[k].read(n) })
		}
	}
	w.step("a settle is given up", -1, target, func(s *state) { s.endSettle(k) })
	enough := job.voters > uint8(w.nodes)-w.majority()
	if !enough && (job.heard+1 < w.majority() || missing && !w.cut) {
		return
	}
	w.step("a settle writes", -1, target, func(s *state) {
		n := &s.nodes[target]
		if w.draft != noLearning {
			was := n.m
			if job.teach(n, enough, w.least); n.m < was && w.draft != noLongerOnSettle {
				n.longer.put(was)
			}
		}
		if s.endSettle(k); job.age >= n.wait {
			s.letVote(target)
		}
	})
}

func (job *settle) read(n *node) {
	of := &job.rest
	if job.heard++; n.phase == voting {
		job.voters++
		of = &job.voting
	}
	of.m, of.bound = max(of.m, n.m), max(of.bound, n.bound())
}

func (job *settle) teach(n *node, enough bool, least uint8) {
	m := job.voting.m
	if job.voters == 0 {
		m = max(n.m, job.rest.m)
	}
	if !enough {
		n.wait = max(n.wait, job.rest.bound)
	} else if m < n.m {
		n.wait -= min(n.wait, n.m-m)
	}
	n.m, n.wait = m, max(n.wait, least, job.voting.bound)
}

func (s *state) letVote(i int) {
	n := &s.nodes[i]
	n.phase, n.age, n.wait = voting, 0, 0
	s.voidSettles(i)
}

// voidSettles ends the settles for node i, whose writes it would ignore.
func (s *state) voidSettles(i int) {
	for k := range s.settles {
		if s.nodes[i].target>>k&1 == 1 {
			s.endSettle(k)
		}
	}
}

func (s *state) endSettle(k int) {
	s.settles[k] = settle{}
	for i := range s.nodes {
		s.nodes[i].target &^= 1 << k
		s.nodes[i].unread &^= 1 << k
	}
}
