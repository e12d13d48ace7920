package longlocks

// This file has what the scripts do on one node, each in one step.

// admits reports whether the key is free, or whether a reader may join it.
func (w *world) admits(n *node, reader bool) bool {
	for v, left := range n.key {
		if left > 0 && (n.barrier || !reader || !w.isReader(value(v))) {
			return false
		}
	}
	return true
}

// set makes v live for at least ttl. It lists and notes a long lock.
func (w *world) set(n *node, v value, ttl uint8) {
	raise(&n.key[v], ttl)
	if ttl == short {
		return
	}
	if !w.waitingOnly {
		n.list[v] = ttl
	}
	if w.keepsNotes() {
		n.note = ttl
	}
}

// underPlainNote reports whether a long extension of v relies on a plain note instead of the list.
func underPlainNote(n *node, v value) bool { return n.plainNote > 0 && !n.isListed(v) }

// confirmsExtension reports whether a node that holds v extends it.
func (w *world) confirmsExtension(n *node, v value, ttl uint8, olderClient bool) bool {
	switch {
	case ttl == short, underPlainNote(n, v):
		return true
	case olderClient:
		return n.note > 0 || n.plainNote > 0
	}
	return n.votes() || w.waitingOnly || w.draft == longRenewalsInQuarantine
}

func (w *world) extend(n *node, v value, ttl uint8, olderClient bool) {
	switch {
	case ttl == short, w.draft == renewalsUnlisted:
		raise(&n.key[v], ttl)
	case olderClient, underPlainNote(n, v):
		n.key[v] = ttl
		n.plainNote = ttl
	default:
		w.set(n, v, ttl)
	}
}

// replace puts the successor in the place of the original value, which stays listed.
func (w *world) replace(n *node) {
	n.restorable = n.key[original]
	n.key[original] = 0
	if w.draft == resumeUnlists {
		n.list[original] = 0
	}
	w.set(n, successor, long)
}

// restore brings the original value back after a Resume has failed. The release of the successor follows.
func (w *world) restore(n *node) {
	if !n.holds(successor) || n.restorable == 0 {
		return
	}
	raise(&n.key[original], n.restorable)
	if w.draft == resumeUnlists {
		n.list[original] = n.restorable
	}
}

// competes reports whether the key has values that exclude each other.
func (w *world) competes(n *node) bool {
	values, writers := 0, 0
	for v, left := range n.key {
		if left > 0 {
			values++
		}
		if left > 0 && !w.isReader(value(v)) {
			writers++
		}
	}
	return values > 1 && writers > 0
}

// confirmsRelease reports whether a node tells the holder of v that it still had the lock.
func (w *world) confirmsRelease(n *node, v value) bool {
	lifts := !w.competes(n) && w.draft != releaseLiftsNoBarrier
	return n.holds(v) || n.key[v] > 0 && lifts
}

// release takes v out of the key and the list, and leaves a tombstone if v was listed.
func (w *world) release(n *node, v value) {
	if w.tombstones > 0 && n.isListed(v) {
		n.tombstones[v] = true
	}
	w.releaseWithoutTombstone(n, v)
}

// releaseWithoutTombstone looks into a barrier only for a listed value.
func (w *world) releaseWithoutTombstone(n *node, v value) {
	if n.barrier && n.isListed(v) && w.draft == releaseEndsBarrier {
		n.key = times{}
	}
	if v == original && !n.holds(v) {
		n.restorable = 0
	}
	if n.holds(v) || n.isListed(v) {
		n.remove(v)
	}
	n.list[v] = 0
}

// isLive reports whether a reading takes the entry of v.
func (w *world) isLive(n *node, v value) bool {
	mayHaveEvicted := w.mayEvict() && !n.votes() && w.draft != evictedValueNotLive
	switch {
	case n.isListed(v) && mayHaveEvicted && (n.isFree() || w.draft != onlyMissingKeyIsEvicted):
		return true
	case !n.isListed(v), n.isFree():
		return false
	case n.holds(v), w.draft == anyKeyMakesLive:
		return true
	case n.key[v] > 0:
		return w.draft != barrierNotLive
	}
	return v == original && n.restorable > 0 && w.draft != replacedValueNotLive
}

// hasEnded reports whether a node refuses the copy of v, because it knows that nobody holds v.
func (w *world) hasEnded(n *node, v value) bool {
	switch {
	case w.draft == endedValuesAreCopied:
		return false
	case w.size == 1:
		return !n.isListed(v)
	}
	return n.tombstones[v] && w.releases != forcedOnAll
}

// copyValue adds v to the key, the list and the notes. Where v competes with another value, the key
// becomes a barrier that keeps both.
func (w *world) copyValue(n *node, v value, left uint8) {
	if !w.resolveAsDraft(n, v, left) {
		n.barrier = n.barrier || !n.holds(v) && !w.admits(n, w.isReader(v))
		raise(&n.key[v], left)
	}
	if w.draft != copiesUnlisted {
		raise(&n.list[v], left)
	}
	if w.keepsNotes() && w.draft != copiesUnnoted {
		raise(&n.note, left)
	}
}

// resolveAsDraft lets a draft choose between a copied value and those in the key. It returns true if
// the copied value has lost.
func (w *world) resolveAsDraft(n *node, copied value, left uint8) bool {
	for i, otherLeft := range n.key {
		other := value(i)
		if other == copied || !n.holds(other) {
			continue
		}
		switch {
		case w.draft == longerValueWins && n.isListed(other) && otherLeft >= left,
			w.draft == copiedWriterYieldsToReaders && w.isReader(other) && !w.isReader(copied):
			return true
		case w.draft == longerValueWins && n.isListed(other),
			w.draft == copyOverwrites && !n.isListed(other),
			w.draft == copiedReaderReplacesReaders && w.isReader(other) && w.isReader(copied):
			n.remove(other)
		}
	}
	return false
}

// prune unlists each value that was not live in both readings. Such a value still lives as long as a
// lock that is not listed, because the node may have confirmed an extension of that length meanwhile.
func (w *world) prune(n *node, liveInBoth times) {
	limit := uint8(short)
	if n.plainNote > 0 && w.draft != pruneIgnoresPlainNotes {
		limit = long
	}
	for i, live := range liveInBoth {
		v := value(i)
		if live > 0 || !n.isListed(v) {
			continue
		}
		n.list[v] = 0
		n.key[v] = min(n.key[v], limit)
		switch w.draft {
		case pruneDeletes:
			n.remove(v)
		case pruneShortensKey:
			for other := range n.key {
				n.key[other] = min(n.key[other], limit)
			}
		}
	}
}
