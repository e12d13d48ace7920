package upstream

import (
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// eviction tracks whether the server may evict keys, and with them locks. It warns the application of an eviction
// policy, and updates Facts.evictionState, which is passed to the Lua scripts.
type eviction struct {
	*common
	// policy is the server's eviction policy as last read, or empty if it has none.
	policy string
}

// scriptsCountEvictions reports whether the restart guard reads the count of evictions with each grant.
// Otherwise the node has to read it.
func (e *eviction) scriptsCountEvictions() bool { return e.options.Guard && !e.usesWitness.Load() }

// recordEvictionPolicy records the eviction policy and the count of evictions that a handshake has
// read. It warns the user of a policy that is new.
func (e *eviction) recordEvictionPolicy(policy, evictedKeys string) {
	e.mu.Lock()
	defer e.transport.UnlockAndRunCallbacks()
	if policy != "" && policy != e.policy && e.options.OnEvictionPolicy != nil {
		loss := "stops voting"
		if strings.HasPrefix(policy, "allkeys-") {
			loss = "stops voting and may lose locks with a TTL above the MaxTTL"
		}
		warning := fmt.Errorf("the node evicts keys when its memory is full (maxmemory-policy %s), "+
			"after which it %s: set maxmemory-policy noeviction, or keep the node below its memory limit", policy, loss)
		e.transport.AfterUnlockLocked(func() { e.options.OnEvictionPolicy(e.options.Name, warning) })
	}
	e.policy = policy
	e.updateEvictionStateLocked(evictedKeys)
}

// updateEvictionStateLocked derives the eviction state from the known policy and the server's count
// of evictions, which is empty if the server hides it.
func (e *eviction) updateEvictionStateLocked(evictedKeys string) {
	switch {
	case e.policy == "":
		e.evictionState.Store(wire.NoEviction)
	case e.scriptsCountEvictions() || evictedKeys == "" || evictedKeys == "0":
		e.evictionState.Store(wire.MayEvict)
	default:
		e.evictionState.Store(wire.HasEvicted)
	}
}
