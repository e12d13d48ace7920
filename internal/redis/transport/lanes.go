package transport

import (
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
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
	// maxPooledLanes takes the place of maxLanes if lanes use the pool of the application's client. Each lane that
	// hangs occupies a connection there, and a full pool would hold up the application's own commands.
	maxPooledLanes = 8
)

// recordSilence starts or prolongs the use of lanes, if the server is a proxy. It may be called under the mutex of a Node.
func (r *Router) recordSilence() {
	_, canDuplicate := r.client.(driver.Duplicator)
	if canDuplicate && r.shardMap == nil && r.facts.Placement() == keyspace.ByProxy {
		r.lanesEndAt.Store(new(time.Now().Add(lanePeriod)))
	}
}

// usesLanes reports whether a request should get a lane now.
func (r *Router) usesLanes() bool {
	end := r.lanesEndAt.Load()
	return end != nil && time.Now().Before(*end)
}

// chooseLaneLocked returns the lane for a request about a key, or nil if it gets none.
func (r *Router) chooseLaneLocked(req *protocol.Request, key string) *shard {
	var free *shard
	taken := 0
	takenForNewLocks := 0
	for _, lane := range r.shards {
		// A lane that has failed is not used for another key, which its circuit might reject.
		if lane.isIdle() && !lane.node.snapshot().hasFailed {
			free = lane
			continue
		}
		if lane.lastKey == key {
			return lane // This keeps the requests of one key in order.
		}
		taken++
		if lane.isForNewLock {
			takenForNewLocks++
		}
	}
	if !r.usesLanes() || taken >= r.laneLimit() {
		return nil
	}
	// Half of the lanes are kept for held locks, since each acquire for a server that hangs occupies a lane for its TTL.
	isForNewLock := req.Op != protocol.OpExtend && !protocol.IsRelease(req.Op)
	if isForNewLock && takenForNewLocks >= r.laneLimit()/2 {
		return nil
	}
	if free == nil {
		free = r.addLaneLocked()
	}
	free.isForNewLock = isForNewLock
	return free
}

func (r *Router) laneLimit() int {
	if r.target.Pooled {
		return maxPooledLanes
	}
	return maxLanes
}

func (r *Router) addLaneLocked() *shard {
	lane := r.newShardLocked(r.client.(driver.Duplicator).Duplicate(), "the proxy, or a server behind it")
	// The proxy might pass the commands of a handshake on to the server that hangs.
	lane.node.facts.AssumeProxy()
	r.lanesMade++
	r.shards["lane "+strconv.Itoa(r.lanesMade)] = lane
	if !r.sweepsLanes {
		r.sweepsLanes = true
		time.AfterFunc(sweepInterval, r.sweepLanes)
	}
	return lane
}

// sweepLanes runs on a timer while there are lanes, so that their connections end even if no further request comes.
func (r *Router) sweepLanes() {
	r.shardsMu.Lock()
	defer r.shardsMu.Unlock()
	r.retireObsoleteShardsLocked()
	r.sweepsLanes = len(r.shards) > 0
	if r.sweepsLanes {
		time.AfterFunc(sweepInterval, r.sweepLanes)
	}
}

// recordLaneStatusLocked returns true for the first fault of any lane, and for the return of that same lane. Many lanes
// fail for one reason, so one stands for all.
func (r *Router) recordLaneStatusLocked(lane *shard, err error) (isNews bool) {
	switch {
	case err != nil && r.reportedLane == nil:
		r.reportedLane = lane
		return true
	case err == nil && r.reportedLane == lane:
		r.reportedLane = nil
		return true
	}
	return false
}

// isLaneObsoleteLocked reports whether a lane is of no further use. One whose server still hangs is given up once its
// keys would have expired, or such lanes would soon be all that there are.
func (r *Router) isLaneObsoleteLocked(lane *shard) bool {
	if lane == r.reportedLane && lane.node.snapshot().isCircuitOpen {
		return false // Its probes find out when the fault ends.
	}
	if lane.isIdle() {
		return !r.usesLanes() || lane.node.snapshot().hasFailed
	}
	return lane.senders.Load() == 0 && lane.node.hasOutlastedItsKeys()
}

// hasOutlastedItsKeys reports whether the circuit is open, and the TTLs of all values that the Node tracks have passed.
func (n *Node) hasOutlastedItsKeys() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	// An acquire may never get a release, as after a Detach. No timer forgets it while the circuit is open, nor after a
	// rest has closed the circuit.
	nextExpiry := n.ledger.ExpireAcquires(time.Now())
	return n.breaker.IsOpen() && nextExpiry.IsZero() && !n.hasUsefulReleasesLocked()
}
