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

// mayEvictRecords reports whether the node's policy also evicts keys without an expiry, such as the library's records.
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
	const evicts = "key eviction is enabled (maxmemory-policy %s)"
	// If no quarantine follows an eviction, changing the policy lets the node grant an evicted lock immediately.
	const adviceAfterEviction = "Wait until all existing locks have been released or have expired, then set " +
		"maxmemory-policy to noeviction"
	switch {
	case !n.hasEvictionPolicy():
	case !n.mayEvict():
		r.addFinding(warning, n, "key eviction (maxmemory-policy %s) will take effect if maxmemory is set. Set "+
			"maxmemory-policy to noeviction",
			n.EvictionPolicy)
	case n.guardOff && n.evictionState() == wire.HasEvicted:
		r.markUnusable(n, evicts+", and keys have been evicted. With ?guard=off, "+
			"the node cannot vote after an eviction. "+
			adviceAfterEviction, n.EvictionPolicy)
		return
	case n.guardOff:
		r.addFinding(warning, n, evicts+". After an eviction, the node cannot vote until the policy is changed. Set "+
			"maxmemory-policy to noeviction now", n.EvictionPolicy)
	case n.mayEvictRecords() && (n.usesWitness() || !strings.HasPrefix(n.EvictionPolicy, "allkeys-")):
		r.markUnusable(n, evicts+" and can remove keys that the restart guard depends on. "+adviceAfterEviction,
			n.EvictionPolicy)
		return
	case n.EvictedKeys == nil:
		r.markUnusable(n, evicts+", but the server does not report evictions. "+adviceAfterEviction,
			n.EvictionPolicy)
		return
	case n.evictionState() == wire.HasEvicted:
		r.markUnusable(n, evicts+", and keys have been evicted. With the witness guard (?guard=witness), "+
			"the node cannot vote after an eviction. "+
			adviceAfterEviction, n.EvictionPolicy)
		return
	case n.usesWitness():
		r.addFinding(warning, n, evicts+". After an eviction, the node cannot vote until the policy is changed. Set "+
			"maxmemory-policy to noeviction now", n.EvictionPolicy)
	case n.mayEvictRecords():
		r.addFinding(warning, n, evicts+". Every eviction is treated as a complete data loss: the node is quarantined "+
			"and may have lost locks with a TTL above the MaxTTL. Set maxmemory-policy to noeviction, "+
			"or keep memory usage below the limit", n.EvictionPolicy)
	case n.evictionCount() > 0:
		r.addFinding(warning, n, evicts+", and keys have been evicted. The node is quarantined after every eviction. "+
			"Add memory, or set maxmemory-policy to noeviction", n.EvictionPolicy)
	default:
		r.addFinding(warning, n, evicts+". The node will be quarantined if it evicts a key. Set maxmemory-policy to "+
			"noeviction, or keep memory usage below the limit",
			n.EvictionPolicy)
	}
	if n.MaxMemory > 0 && n.UsedMemory > n.MaxMemory/10*9 {
		r.addFinding(warning, n, "memory usage is above 90%% of maxmemory. "+
			"The node rejects lock requests when it runs out of memory")
	}
}
