package fleetmodel

import "slices"

// clientSteps visits every action that client c can take. A client starts only after the nodes that it replaces have
// been removed.
func (f *fleet) clientSteps(c int) {
	self := f.from.clients[c]
	settings := &f.clients[c]
	if f.from.count(func(_ int, n *node) bool { return n.removalAwaitedBy>>c&1 == 1 && n.phase != removed }) > 0 {
		return
	}
	if self.roundTTL != 0 {
		f.step("gives up its round", c, None, func(s *state) { s.endRound(c) })
	} else if self.validity != 0 {
		f.step("unlocks", c, None, func(s *state) {
			s.clients[c].validity = 0
			s.endRound(c)
		})
	}
	for i := range f.from.nodes {
		n := &f.from.nodes[i]
		if n.usedBy>>c&1 == 0 {
			continue
		}
		if n.phase == voting && n.owner == 0 && settings.ttl <= n.maxTTL {
			f.step("is granted", c, i, func(s *state) {
				s.nodes[i].owner = uint8(c + 1)
				s.nodes[i].keyTTL = settings.ttl
				if self.validity == 0 { // For a holder, this is a late grant or a repair, which counts in no round.
					f.countVote(s, c, i, settings.ttl)
				}
			})
		}
		for _, ttl := range settings.renewalTTLs {
			if self.validity != 0 && int(n.owner) == c+1 && (self.roundTTL == 0 || self.roundTTL == ttl) && f.mayRenew(n, settings, ttl) {
				f.step("renews", c, i, func(s *state) {
					f.renew(&s.nodes[i], ttl)
					f.countVote(s, c, i, ttl)
				})
			}
		}
		f.quarantineSteps(c, i)
	}
}

// maxTTLGuesses returns the values that a client may assume for the MaxTTL of a node without an epoch.
func (cfg *config) maxTTLGuesses(settings *clientConfig) []uint8 {
	return append([]uint8{settings.ttl, cfg.maxTTL}, cfg.maxTTLChanges...)
}

func (cfg *config) mayRenew(n *node, settings *clientConfig, ttl uint8) bool {
	if cfg.mutation == noRenewalCheck {
		return true
	}
	return ttl <= n.longestTTL() || n.phase == empty && ttl <= slices.Max(cfg.maxTTLGuesses(settings))
}

func (cfg *config) renew(n *node, ttl uint8) {
	n.keyTTL = max(n.keyTTL, ttl)
	if cfg.losesRenewals() {
		n.persistedTTLs = n.formerTTLs
	}
	if ttl > n.maxTTL && cfg.mutation != renewalForgetsFormerTTL {
		n.formerTTLs.put(ttl)
	}
}

// losesRenewals reports whether a restart may lose a renewal. Other cases leave persistedTTLs empty, which reduces the
// number of states.
func (cfg *config) losesRenewals() bool { return slices.Contains(cfg.losses, losesLastRenewal) }

// countVote counts node i in the round of client c. A round begins with its first vote and is won with its last,
// because any other timing only shortens the lock's validity.
func (cfg *config) countVote(s *state, c, i int, ttl uint8) {
	self := &s.clients[c]
	self.roundTTL = ttl
	s.nodes[i].countedBy |= 1 << c
	if s.count(func(_ int, n *node) bool { return n.countedBy>>c&1 == 1 }) >= cfg.majority() {
		self.validity = max(self.validity, ttl-self.roundAge)
		s.endRound(c)
	}
}

// endRound discards the votes of client c. Unless the client holds the lock, it also deletes the client's keys, which
// could only block other clients.
func (s *state) endRound(c int) {
	self := &s.clients[c]
	self.roundTTL = 0
	self.roundAge = 0
	for i := range s.nodes {
		n := &s.nodes[i]
		n.countedBy &^= 1 << c
		if self.validity == 0 && int(n.owner) == c+1 {
			n.owner = 0
			n.keyTTL = 0
		}
	}
}
