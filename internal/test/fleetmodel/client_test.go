package fleetmodel

import "slices"

func (w *walk) clientSteps(c int) {
	me, my := w.from.clients[c], &w.clients[c]
	if w.from.count(func(_ int, n *node) bool { return n.awaited>>c&1 == 1 && n.phase != off }) > 0 {
		return
	}
	if me.ttl != 0 {
		w.step("gives up its round", c, -1, func(s *state) { s.endRound(c) })
	} else if me.left != 0 {
		w.step("unlocks", c, -1, func(s *state) { s.clients[c].left = 0; s.endRound(c) })
	}
	for i := range w.from.nodes {
		n := &w.from.nodes[i]
		if n.listed>>c&1 == 0 {
			continue
		}
		if n.phase == voting && n.key == 0 && (my.ttl == n.m || my.ttl < n.m && !my.old) {
			w.step("is granted", c, i, func(s *state) {
				s.nodes[i].key, s.nodes[i].left = uint8(c+1), my.ttl
				if me.left == 0 { // otherwise it is late, or a repair, and does not count
					w.ack(s, c, i, my.ttl)
				}
			})
		}
		for _, ttl := range my.renews {
			if me.left != 0 && int(n.key) == c+1 && (me.ttl == 0 || me.ttl == ttl) && w.mayRenew(n, my, ttl) {
				w.step("renews", c, i, func(s *state) { w.renew(&s.nodes[i], my, ttl); w.ack(s, c, i, ttl) })
			}
		}
		w.quarantineSteps(c, i)
	}
}

// guesses are what a client may take for the MaxTTL of a node without an epoch.
func (w *world) guesses(my *spec) []uint8 { return append([]uint8{my.ttl, w.m}, w.writes...) }

func (w *world) mayRenew(n *node, my *spec, ttl uint8) bool {
	if my.old || w.draft == noRenewalCheck {
		return true
	}
	return ttl <= n.bound() || n.phase == empty && ttl <= slices.Max(w.guesses(my))
}

func (w *world) renew(n *node, my *spec, ttl uint8) {
	n.left = max(n.left, ttl)
	if w.losesRenewals() {
		n.saved = n.longer
	}
	above := ttl > n.m && w.draft != noProlonging
	if !my.old && above {
		n.longer.put(ttl)
	}
}

// losesRenewals keeps saved out of the states of the cases that do not need it.
func (w *world) losesRenewals() bool { return slices.Contains(w.losses, lastRenewal) }

// ack counts node i. A round begins with its first vote and is won with its last: any other
// timing only makes the client believe in the lock for less time.
func (w *world) ack(s *state, c, i int, ttl uint8) {
	me := &s.clients[c]
	me.ttl = ttl
	s.nodes[i].acked |= 1 << c
	if s.count(func(_ int, n *node) bool { return n.acked>>c&1 == 1 }) >= w.majority() {
		me.left = max(me.left, ttl-me.round)
		s.endRound(c)
	}
}

// endRound also deletes the keys of a client that has no lock: they could only keep others out.
func (s *state) endRound(c int) {
	me := &s.clients[c]
	me.ttl, me.round = 0, 0
	for i := range s.nodes {
		n := &s.nodes[i]
		n.acked &^= 1 << c
		if me.left == 0 && int(n.key) == c+1 {
			n.key, n.left = 0, 0
		}
	}
}
