package transport

import (
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// A proxy that spreads keys answers in the order of each connection, and does not tell which server has a key. So one
// server that hangs holds up the replies of all others. After a proxy has been silent, the Router therefore sends the
// requests of each key over a lane: a shard with a connection of its own, which serves one key at a time. Lanes make no
// batches, so the Router goes back to its embedded Node when the silences have stopped.

const (
	// lanePeriod is how long lanes are used after a silence.
	lanePeriod = 30 * time.Second
	// maxLanes limits the connections to a proxy. A request that gets no lane goes to the embedded Node.
	maxLanes = 128
	// maxLanesForNewLocks keeps lanes for held locks, since each acquire for a server that hangs occupies one for its TTL.
	maxLanesForNewLocks = maxLanes / 2
)

// recordSilence starts or prolongs the use of lanes, if the server is a proxy. It may be called under the mutex of a Node.
func (r *Router) recordSilence() {
	_, canDuplicate := r.client.(driver.Duplicator)
	if canDuplicate && r.shardMap == nil && r.Placement() == keyspace.ByProxy {
		r.lanesEndAt.Store(new(time.Now().Add(lanePeriod)))
	}
}

// usesLanes reports whether a request should get a lane now.
func (r *Router) usesLanes() bool {
	end := r.lanesEndAt.Load()
	return end != nil && time.Now().Before(*end)
}

// chooseLaneLocked returns the lane for a request about a key, or nil for the embedded Node.
func (r *Router) chooseLaneLocked(req *protocol.Request, key string) *shard {
	var free *shard
	taken := 0
	for _, lane := range r.shards {
		switch {
		case lane.isIdle() && !lane.node.hasFailed():
			free = lane
		case lane.lastKey == key:
			return lane // This keeps the requests of one key in order.
		default:
			taken++
		}
	}
	isForHeldLock := req.Op == protocol.OpExtend || req.Op == protocol.OpExtendMany || protocol.IsRelease(req.Op)
	switch {
	case !r.usesLanes(), taken >= maxLanes, taken >= maxLanesForNewLocks && !isForHeldLock:
		return nil
	case free != nil:
		return free
	}
	return r.addLaneLocked()
}

func (r *Router) addLaneLocked() *shard {
	// A lane reports no status, because a failure there may concern only its key.
	lane := r.newShardLocked(r.client.(driver.Duplicator).Duplicate(), nil)
	lane.node.placement.Store(int32(keyspace.ByProxy))
	lane.node.omitsHandshake.Store(r.omitsHandshake.Load())
	r.lanesMade++
	r.shards["lane "+strconv.Itoa(r.lanesMade)] = lane
	return lane
}

// isLaneObsolete reports whether a lane is of no further use. One whose server still hangs is given up once its keys
// would have expired, or such lanes would soon be all that there are.
func (r *Router) isLaneObsolete(lane *shard) bool {
	if lane.isIdle() {
		return !r.usesLanes() || lane.node.hasFailed()
	}
	return lane.senders.Load() == 0 && lane.node.owesOnlyExpiredReleases()
}

// owesOnlyExpiredReleases reports whether the circuit is open, and all that the Node tracks are releases of keys that
// have expired.
func (n *Node) owesOnlyExpiredReleases() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for value := range n.unconfirmedAcquires {
		if n.releases.PendingByValue[value] == nil {
			return false
		}
	}
	return n.breaker.Open && !n.hasUsefulReleasesLocked()
}

// hasFailed reports whether the Node's last batch has failed.
func (n *Node) hasFailed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.breaker.Open || n.breaker.FailedBatches > 0
}
