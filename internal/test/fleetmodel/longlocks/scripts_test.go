package longlocks

// This file models the Lua scripts. Each runs atomically on one node.

// admits reports whether the key is free, or whether a reader may join it.
func (cfg *config) admits(n *node, reader bool) bool {
	for v, left := range n.key {
		if left > 0 && (n.barrier || !reader || !cfg.isReader(value(v))) {
			return false
		}
	}
	return true
}

// set makes v live for at least ttl. It lists and notes a long lock.
func (cfg *config) set(n *node, v value, ttl uint8) {
	raise(&n.key[v], ttl)
	if ttl == short {
		return
	}
	if !cfg.waitingOnly {
		n.list[v] = ttl
	}
	if cfg.keepsNotes() {
		n.note = ttl
	}
}

// underPlainNote reports whether a long extension of v relies on a plain note instead of the list.
func underPlainNote(n *node, v value) bool { return n.plainNote > 0 && !n.isListed(v) }

// confirmsExtension reports whether a node that holds v extends it.
func (cfg *config) confirmsExtension(n *node, v value, ttl uint8) bool {
	if ttl == short || underPlainNote(n, v) {
		return true
	}
	return n.votes() || cfg.waitingOnly || cfg.mutation == longRenewalsInQuarantine
}

func (cfg *config) extend(n *node, v value, ttl uint8) {
	switch {
	case ttl == short, cfg.mutation == renewalsUnlisted:
		raise(&n.key[v], ttl)
	case underPlainNote(n, v):
		n.key[v] = ttl
		n.plainNote = ttl
	default:
		cfg.set(n, v, ttl)
	}
}

// replace puts the successor in the place of the original value, which stays listed.
func (cfg *config) replace(n *node) {
	n.restorable = n.key[original]
	n.key[original] = 0
	if cfg.mutation == resumeUnlists {
		n.list[original] = 0
	}
	cfg.set(n, successor, long)
}

// restore brings the original value back after a Resume has failed. The release of the successor follows.
func (cfg *config) restore(n *node) {
	if !n.holds(successor) || n.restorable == 0 {
		return
	}
	raise(&n.key[original], n.restorable)
	if cfg.mutation == resumeUnlists {
		n.list[original] = n.restorable
	}
}

// competes reports whether the key has values that exclude each other.
func (cfg *config) competes(n *node) bool {
	values, writers := 0, 0
	for v, left := range n.key {
		if left > 0 {
			values++
		}
		if left > 0 && !cfg.isReader(value(v)) {
			writers++
		}
	}
	return values > 1 && writers > 0
}

// confirmsRelease reports whether a node tells the holder of v that it still had the lock.
func (cfg *config) confirmsRelease(n *node, v value) bool {
	lifts := !cfg.competes(n) && cfg.mutation != releaseLiftsNoBarrier
	return n.holds(v) || n.key[v] > 0 && lifts
}

// release takes v out of the key and the list, and leaves a tombstone if v was listed.
func (cfg *config) release(n *node, v value) {
	if cfg.tombstones > 0 && n.isListed(v) {
		n.tombstones[v] = true
	}
	cfg.releaseWithoutTombstone(n, v)
}

// releaseWithoutTombstone looks into a barrier only for a listed value.
func (cfg *config) releaseWithoutTombstone(n *node, v value) {
	if n.barrier && n.isListed(v) && cfg.mutation == releaseEndsBarrier {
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

// isLive reports whether a catch-up that reads the node's list counts the entry of v.
func (cfg *config) isLive(n *node, v value) bool {
	mayHaveEvicted := cfg.mayEvict() && !n.votes() && cfg.mutation != evictedValueNotLive
	switch {
	case n.isListed(v) && mayHaveEvicted && (n.isFree() || cfg.mutation != onlyMissingKeyIsEvicted):
		return true
	case !n.isListed(v), n.isFree():
		return false
	case n.holds(v), cfg.mutation == anyKeyMakesLive:
		return true
	case n.key[v] > 0:
		return cfg.mutation != barrierNotLive
	}
	return v == original && n.restorable > 0 && cfg.mutation != replacedValueNotLive
}

// hasEnded reports whether a node refuses the copy of v, because it knows that nobody holds v.
func (cfg *config) hasEnded(n *node, v value) bool {
	switch {
	case cfg.mutation == endedValuesAreCopied:
		return false
	case cfg.size == 1:
		return !n.isListed(v)
	}
	return n.tombstones[v] && cfg.releases != forcedOnAll
}

// copyValue adds v to the key, the list and the notes. Where v competes with another value, the key
// becomes a barrier that keeps both.
func (cfg *config) copyValue(n *node, v value, left uint8) {
	if !cfg.resolveAsMutation(n, v, left) {
		n.barrier = n.barrier || !n.holds(v) && !cfg.admits(n, cfg.isReader(v))
		raise(&n.key[v], left)
	}
	if cfg.mutation != copiesUnlisted {
		raise(&n.list[v], left)
	}
	if cfg.keepsNotes() && cfg.mutation != copiesUnnoted {
		raise(&n.note, left)
	}
}

// resolveAsMutation lets a mutation choose between a copied value and those in the key. It returns true if
// the copied value has lost.
func (cfg *config) resolveAsMutation(n *node, copied value, left uint8) bool {
	for i, otherLeft := range n.key {
		other := value(i)
		if other == copied || !n.holds(other) {
			continue
		}
		switch {
		case cfg.mutation == longerValueWins && n.isListed(other) && otherLeft >= left,
			cfg.mutation == copiedWriterYieldsToReaders && cfg.isReader(other) && !cfg.isReader(copied):
			return true
		case cfg.mutation == longerValueWins && n.isListed(other),
			cfg.mutation == copyOverwrites && !n.isListed(other),
			cfg.mutation == copiedReaderReplacesReaders && cfg.isReader(other) && cfg.isReader(copied):
			n.remove(other)
		}
	}
	return false
}

// prune unlists each value that was not live in both readings. Such a value still lives as long as a
// lock that is not listed, because the node may have confirmed an extension of that length meanwhile.
func (cfg *config) prune(n *node, liveInBoth times) {
	limit := uint8(short)
	if n.plainNote > 0 && cfg.mutation != pruneIgnoresPlainNotes {
		limit = long
	}
	for i, live := range liveInBoth {
		v := value(i)
		if live > 0 || !n.isListed(v) {
			continue
		}
		n.list[v] = 0
		n.key[v] = min(n.key[v], limit)
		switch cfg.mutation {
		case pruneDeletes:
			n.remove(v)
		case pruneShortensKey:
			for other := range n.key {
				n.key[other] = min(n.key[other], limit)
			}
		}
	}
}
