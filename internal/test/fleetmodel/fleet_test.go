package fleetmodel

import "strings"

type loss string

const (
	everything  loss = "restarts empty"
	lastGrants  loss = "restarts without the last grants"
	lastRenewal loss = "restarts without the last grants and the last renewal"
	snapshot    loss = "restarts from a snapshot of the first state"
	nothing     loss = "restarts with all data"
	epoch       loss = "loses only its epoch"
)

func (w *world) first() (s state) {
	for i := range s.nodes {
		n, name := &s.nodes[i], rune('A'+i)
		if i < w.nodes {
			n.phase, n.m = voting, w.m
		}
		for c, my := range w.clients {
			if strings.ContainsRune(my.list, name) || my.list == "" && i < w.nodes {
				n.listed |= 1 << c
			}
			if strings.ContainsRune(my.after, name) {
				n.awaited |= 1 << c
			}
		}
	}
	return s
}

// steps visits all that can happen next.
func (w *walk) steps() {
	w.step("a unit passes", -1, -1, w.tick)
	for c := range w.clients {
		w.clientSteps(c)
	}
	for k := range w.from.settles {
		w.settleSteps(k)
	}
	for i, n := range &w.from.nodes {
		if n.phase == empty || n.phase == off {
			continue
		}
		for _, m := range w.writes {
			w.step("the command writes", -1, i, func(s *state) { w.write(&s.nodes[i], m) })
		}
		if !w.all && !w.spare(i) {
			continue
		}
		for _, l := range w.losses {
			w.step(string(l), -1, i, func(s *state) { w.restart(s, i, l) })
		}
		if n.awaited != 0 {
			w.step("is off for good", -1, i, func(s *state) {
				w.restart(s, i, everything)
				s.nodes[i].phase = off
			})
		}
	}
}

// spare says whether some list with node i has a majority that votes without it.
func (w *walk) spare(i int) bool {
	for c := range w.clients {
		list := w.from.nodes[i].listed & (1 << c)
		if w.from.count(func(j int, n *node) bool { return j != i && n.listed&list != 0 && n.phase == voting }) >= w.majority() {
			return true
		}
	}
	return false
}

func (w *world) write(n *node, m uint8) {
	if m < n.m && w.draft != noLongerOnLowering {
		n.longer.put(n.m)
		if w.losesRenewals() {
			n.saved = n.longer
		}
	}
	n.m = m
}

func (w *world) restart(s *state, i int, l loss) {
	n := &s.nodes[i]
	s.voidSettles(i)
	n.phase, n.age, n.wait = stale, 0, 0
	switch l {
	case everything:
		*n = node{wiring: n.wiring}
	case snapshot:
		*n = node{wiring: n.wiring, phase: stale, m: w.m}
	case lastGrants:
		n.key, n.left = 0, 0
	case lastRenewal:
		n.key, n.left, n.longer = 0, 0, n.saved
	case epoch:
		n.phase, n.m = empty, 0
	}
}

func (w *world) tick(s *state) {
	for i := range s.nodes {
		n := &s.nodes[i]
		if expires(&n.left) {
			n.key = 0
		}
		n.longer.tick()
		n.saved.tick()
		if n.phase == quarantined {
			n.age = min(n.age+1, maxTTL)
		}
	}
	for c, my := range w.clients {
		me := &s.clients[c]
		limit := me.ttl
		if !my.old && (me.left == 0 && w.draft != noAcquireLimit || me.left != 0 && w.draft != noRenewalLimit) {
			limit = min(limit, w.least) // so it is over before the reads that let one of its voters vote again
		}
		if me.ttl != 0 {
			me.round++
		}
		if expires(&me.left) || me.round >= limit {
			s.endRound(c)
		}
	}
}

func expires(left *uint8) bool {
	if *left == 0 {
		return false
	}
	*left--
	return *left == 0
}
