package fleetmodel

import "strings"

// A loss is the effect of a restart on a node's data.
type loss string

const (
	losesAll         loss = "restarts empty"
	losesLastGrants  loss = "restarts without the last grants"
	losesLastRenewal loss = "restarts without the last grants and the last renewal"
	loadsSnapshot    loss = "restarts from a snapshot of the first state"
	losesNothing     loss = "restarts with all data"
	losesEpoch       loss = "loses only its epoch"
)

func (cfg *config) initial() (s state) {
	for i := range s.nodes {
		n := &s.nodes[i]
		name := rune('A' + i)
		if i < cfg.nodes {
			n.phase = voting
			n.maxTTL = cfg.maxTTL
		}
		for c, settings := range cfg.clients {
			if strings.ContainsRune(settings.nodes, name) || settings.nodes == "" && i < cfg.nodes {
				n.usedBy |= 1 << c
			}
			if strings.ContainsRune(settings.afterRemovalOf, name) {
				n.removalAwaitedBy |= 1 << c
			}
		}
	}
	return s
}

// steps visits every successor of the current state.
func (f *fleet) steps() {
	f.step("one time unit passes", None, None, f.tick)
	for c := range f.clients {
		f.clientSteps(c)
	}
	for k := range f.from.catchUps {
		f.catchUpSteps(k)
	}
	for i, n := range &f.from.nodes {
		if n.phase == empty || n.phase == removed {
			continue
		}
		for _, maxTTL := range f.maxTTLChanges {
			f.step("the operator sets MaxTTL", None, i, func(s *state) { f.setMaxTTL(&s.nodes[i], maxTTL) })
		}
		if !f.majorityRestarts && !f.hasQuorumWithout(i) {
			continue
		}
		for _, l := range f.losses {
			f.step(string(l), None, i, func(s *state) { f.restart(s, i, l) })
		}
		if n.removalAwaitedBy != 0 {
			f.step("is removed permanently", None, i, func(s *state) {
				f.restart(s, i, losesAll)
				s.nodes[i].phase = removed
			})
		}
	}
}

// hasQuorumWithout reports whether some client that uses node i has a voting majority without it.
func (f *fleet) hasQuorumWithout(i int) bool {
	for c := range f.clients {
		list := f.from.nodes[i].usedBy & (1 << c)
		if f.from.count(func(j int, n *node) bool { return j != i && n.usedBy&list != 0 && n.phase == voting }) >= f.majority() {
			return true
		}
	}
	return false
}

func (cfg *config) setMaxTTL(n *node, maxTTL uint8) {
	if maxTTL < n.maxTTL && cfg.mutation != loweringForgetsFormerTTL {
		n.formerTTLs.put(n.maxTTL)
		if cfg.losesRenewals() {
			n.persistedTTLs = n.formerTTLs
		}
	}
	n.maxTTL = maxTTL
}

func (cfg *config) restart(s *state, i int, l loss) {
	n := &s.nodes[i]
	s.cancelCatchUps(i)
	n.phase = stale
	n.age = 0
	n.quarantine = 0
	switch l {
	case losesAll:
		*n = node{clientView: n.clientView}
	case loadsSnapshot:
		*n = node{clientView: n.clientView, phase: stale, maxTTL: cfg.maxTTL}
	case losesLastGrants:
		n.owner = 0
		n.keyTTL = 0
	case losesLastRenewal:
		n.owner = 0
		n.keyTTL = 0
		n.formerTTLs = n.persistedTTLs
	case losesEpoch:
		n.phase = empty
		n.maxTTL = 0
	}
}

func (cfg *config) tick(s *state) {
	for i := range s.nodes {
		n := &s.nodes[i]
		if countDown(&n.keyTTL) {
			n.owner = 0
		}
		n.formerTTLs.tick()
		n.persistedTTLs.tick()
		if n.phase == quarantined {
			n.age = min(n.age+1, largestTTL)
		}
	}
	for c := range cfg.clients {
		self := &s.clients[c]
		limit := self.roundTTL
		if self.validity == 0 && cfg.mutation != noAcquireLimit || self.validity != 0 && cfg.mutation != noRenewalLimit {
			limit = min(limit, cfg.minQuarantine) // The round must end before the catch-up of any of its voters begins.
		}
		if self.roundTTL != 0 {
			self.roundAge++
		}
		if countDown(&self.validity) || self.roundAge >= limit {
			s.endRound(c)
		}
	}
}

// countDown subtracts one unit from a remaining time, and reports whether it has just expired.
func countDown(left *uint8) bool {
	if *left == 0 {
		return false
	}
	*left--
	return *left == 0
}
