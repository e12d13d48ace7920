package doctorcmd

import (
	"strings"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// This file checks memory limits and evictions.

// mayEvict reports whether the node deletes keys when its memory is full.
func (n *nodeReport) mayEvict() bool {
	return n.hasEvictionPolicy() && (n.MaxMemory > 0 || n.infoLacksMaxMemory)
}

func (n *nodeReport) hasEvictionPolicy() bool {
	return n.EvictionPolicy != "" && n.EvictionPolicy != "noeviction"
}

// mayEvictRecords reports whether the node's policy also deletes keys that never expire, as the library's records.
func (n *nodeReport) mayEvictRecords() bool {
	return n.mayEvict() && !strings.HasPrefix(n.EvictionPolicy, "volatile-")
}

// evictionCount returns the node's count of evicted keys, or 0 if the node hides that counter.
func (n *nodeReport) evictionCount() int64 {
	if n.EvictedKeys == nil {
		return 0
	}
	return *n.EvictedKeys
}

// evictionState returns what a Locker would tell the node's scripts about evictions.
func (n *nodeReport) evictionState() wire.EvictionState {
	scriptsCountEvictions := !n.guardOff && !n.usesWitness()
	switch {
	case !n.mayEvict():
		return wire.NoEviction
	case scriptsCountEvictions || n.evictionCount() == 0:
		return wire.MayEvict
	}
	return wire.HasEvicted
}

// checkMemory reports a node that evicts keys, or that may soon do so.
func (r *fleetReport) checkMemory(n *nodeReport) {
	const evicts = "evicts keys when its memory is full (maxmemory-policy %s)"
	// Where no quarantine follows an eviction, the new policy lets the node grant an evicted lock at once.
	const adviceAfterEviction = "set noeviction when the locks that were held have ended"
	switch {
	case !n.hasEvictionPolicy():
	case !n.mayEvict():
		r.addFinding(warning, n, "would evict keys (maxmemory-policy %s) as soon as maxmemory is set: set noeviction",
			n.EvictionPolicy)
	case n.guardOff && n.evictionState() == wire.HasEvicted:
		r.markUnusable(n, evicts+", and has done so, which ends its vote with ?guard=off: "+
			adviceAfterEviction, n.EvictionPolicy)
		return
	case n.guardOff:
		r.addFinding(warning, n, evicts+", and then has no vote until you set noeviction: set it now", n.EvictionPolicy)
	case n.mayEvictRecords() && (n.usesWitness() || !strings.HasPrefix(n.EvictionPolicy, "allkeys-")):
		r.markUnusable(n, evicts+", also those that the restart guard needs: "+adviceAfterEviction,
			n.EvictionPolicy)
		return
	case n.EvictedKeys == nil:
		r.markUnusable(n, evicts+", and does not say when it has: "+adviceAfterEviction,
			n.EvictionPolicy)
		return
	case n.evictionState() == wire.HasEvicted:
		r.markUnusable(n, evicts+", and has done so, which ends its vote under the witness guard: "+
			adviceAfterEviction, n.EvictionPolicy)
		return
	case n.usesWitness():
		r.addFinding(warning, n, evicts+", and then has no vote until you set noeviction: set it now", n.EvictionPolicy)
	case n.mayEvictRecords():
		r.addFinding(warning, n, evicts+", and each eviction counts as a loss of all data: it sits out a quarantine, "+
			"and may have lost its locks above the MaxTTL. Set noeviction, or see that it never fills up", n.EvictionPolicy)
	case n.evictionCount() > 0:
		r.addFinding(warning, n, evicts+", and has done so: each time it sits out a quarantine. "+
			"Give it more memory, or set noeviction", n.EvictionPolicy)
	default:
		r.addFinding(warning, n, evicts+", and then sits out a quarantine: set noeviction, or see that it never fills up",
			n.EvictionPolicy)
	}
	if n.MaxMemory > 0 && n.UsedMemory > n.MaxMemory/10*9 {
		r.addFinding(warning, n, "uses more than nine tenths of its maxmemory: when it is full it refuses locks")
	}
}
