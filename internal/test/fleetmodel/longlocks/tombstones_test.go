package longlocks

// This file models how catch-ups handle values that have a tombstone.

// hasTombstone reports whether enough nodes have recorded the release of v.
func (f *fleet) hasTombstone(s *state, v value) bool {
	reports := func(n *node) bool { return n.tombstones[v] }
	needed := 1
	if f.releases == forcedOnAll {
		needed = f.sourcesNeeded()
	}
	return f.mutation != tombstonesIgnored && count(f.nodes(s), reports) >= needed
}

// finishReleasesAfterReading calls finishReleases if the nodes disagree about a value, or if they may agree only
// because they copied it from each other.
func (f *fleet) finishReleasesAfterReading(s *state, method method) {
	mayReadCopies := method == fromAll && f.size > 1 && f.mutation != agreeingSourcesAreBelieved
	for v := range value(len(times{})) {
		listing := count(f.nodes(s), func(n *node) bool { return f.isLive(n, v) })
		isDisputed := listing > 0 && listing < f.size
		if mayReadCopies || isDisputed {
			f.finishReleases(s)
			return
		}
	}
}

// finishReleases releases, on all running nodes, each value that has a tombstone.
func (f *fleet) finishReleases(s *state) {
	for v := range value(len(times{})) {
		if f.tombstones == 0 || !f.hasTombstone(s, v) {
			continue
		}
		for i := range f.size {
			if s.nodes[i].age > 0 {
				f.release(&s.nodes[i], v)
			}
		}
	}
}

// lateReleaseSteps lets the release of a catch-up reach node i at any time. The cases that look for two holders need
// that, because a client may be slow.
func (f *fleet) lateReleaseSteps(i int) {
	if f.tombstones == 0 || f.releases != atAnyTime {
		return
	}
	for v := range value(len(times{})) {
		if f.hasTombstone(f.from, v) {
			f.step("a catch-up finishes a release", none, i, func(s *state) { f.release(&s.nodes[i], v) })
		}
	}
}

// beginQuarantine models what clients do when they first reach node i after its restart.
func (f *fleet) beginQuarantine(s *state, i int) {
	if f.mutation != tombstonesReadAfterQuarantine && s.nodes[i].list != (times{}) {
		f.finishReleases(s)
	}
	if f.mutation != earlyPruneWithoutTombstone || count(f.nodes(s), (*node).votes) < f.sourcesNeeded() {
		return
	}
	var live times
	for v := range live {
		isLiveOnVoter := func(n *node) bool { return n.votes() && f.isLive(n, value(v)) }
		live[v] = uint8(count(f.nodes(s), isLiveOnVoter))
	}
	f.prune(&s.nodes[i], live)
}
