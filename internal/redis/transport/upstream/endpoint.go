package upstream

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

const (
	// successorSearchTime is how long after the loss of a replica the node looks where its address leads. An operator
	// or a DNS record may take that long to follow a failover.
	successorSearchTime = 2 * time.Minute
	// minPauseBetweenLooks limits the new connections of a search, since a short MaxTTL makes the checks frequent.
	minPauseBetweenLooks = 500 * time.Millisecond
)

var errHasReplicas = errors.New("the master has replicas but is not accessed through Sentinel: " +
	"if a replica is promoted, the previous master may continue to grant locks, so a lock can have two holders; " +
	"connect through the Sentinels instead (redis+sentinel://HOST:26379/NAME, or redis.NewFailoverClient), " +
	"or use masters without replicas")

// endpoint lets a node follow a failover behind a plain address, such as a Kubernetes Service or the primary endpoint
// of a managed service.
//
// Such an endpoint sends new connections to the promoted replica, but leaves the open ones with the old master. After
// a planned failover that one grants locks for some ten seconds more, and they outlast the quarantine of its successor.
// The rule for masters behind Sentinel would stop it, but also every master whose only replica is being replaced. So
// the master keeps its vote. Whenever it has lost a replica, the node looks where the address leads, and moves if
// another master answers. That shortens the time with two masters to about one periodic check, but does not bound it.
type endpoint struct {
	*common
	// isReplicated says that the periodic check reads INFO replication. A server without replicas is spared that.
	isReplicated bool
	// runID identifies the server that replication and mostFollowers are about.
	runID string
	// replication is the last reading.
	replication   servercheck.Replication
	mostFollowers int
	// mayHaveHadReplica is false while the server has had no replica, and any backlog has appeared under the eyes of the
	// periodic check. Such a backlog comes from a backup.
	mayHaveHadReplica bool
	// searchEnd is when the search for a successor ends. It is zero while no replica is missing.
	searchEnd time.Time
	// isLooking says that a connection of the search is open, and lookedAt is when the last one was begun.
	isLooking bool
	lookedAt  time.Time
	// replacedRunID identifies the last master for which a successor was found.
	replacedRunID string
	// peer is the remote address that lookForNewPeer has found last, or empty.
	peer string
	// warned says that OnReplicas has been called.
	warned bool
}

// MayFailOverLocked reports whether a replica could replace the server. Unlike [Facts.MayBeReplaced], it also takes
// into account replication that was discovered behind a plain address.
func (s *Server) MayFailOverLocked() bool { return s.MayBeReplaced() || s.endpoint.isReplicated }

// SearchEndLocked returns until when the Server looks for a new master because a replica has disappeared and may have
// been promoted. It returns the zero time if no replica is missing.
func (s *Server) SearchEndLocked() time.Time { return s.endpoint.searchEnd }

// followsEndpoint reports whether the node has to notice a failover by itself. Without the restart guard nothing is
// promised after one, except that best effort follows Sentinel as redsync does.
func (e *endpoint) followsEndpoint() bool {
	hasPlainAddress := !e.target.Failover && !e.target.Cluster && e.hashSlot == nil
	return e.options.Guard && hasPlainAddress || e.followsSentinelWithoutGuard()
}

// followsSentinelWithoutGuard reports whether a best-effort node has to notice by itself that Sentinel has promoted a
// replica. go-redis then closes the connections of its own pool, but the old master serves others for ten seconds more.
func (f *Facts) followsSentinelWithoutGuard() bool {
	return f.options.BestEffort && f.target.Failover && !f.target.Pooled
}

// readReplicationIfNeededLocked is the part of the periodic check that watches the replicas.
func (e *endpoint) readReplicationIfNeededLocked() {
	// Best effort does not read INFO memory, which would show a first replica. A server without a runID refuses INFO.
	if e.isReplicated || e.options.BestEffort && e.runID != "" {
		e.transport.SubmitLocked(protocol.Request{Op: protocol.OpReadReplication})
		return
	}
	finder, canFindPeer := e.client.(driver.PeerFinder)
	if e.options.BestEffort && canFindPeer && !e.isLooking {
		e.isLooking = true
		e.options.Goroutines.Go(func() { e.lookForNewPeer(finder) })
	}
}

// lookForNewPeer follows Sentinel for a user who may not run INFO. The node moves whenever a new connection reaches
// another address than the last one. That includes the first look, since a failover may have come before it.
func (e *endpoint) lookForNewPeer(finder driver.PeerFinder) {
	ctx, cancel := e.WithConnectTimeout(e.ctx)
	defer cancel()
	peer, err := finder.FindPeer(ctx)

	e.mu.Lock()
	defer e.transport.UnlockAndRunCallbacks()
	e.isLooking = false
	if err == nil && peer != e.peer {
		e.peer = peer
		e.leaveOldServerLocked()
	}
}

// leaveOldServerLocked replaces the open connection. It queues a request, because an idle node connects only for one.
func (e *endpoint) leaveOldServerLocked() {
	e.transport.ReconnectLocked(NewSocket)
	e.transport.SubmitLocked(protocol.Request{Op: protocol.OpReadReplication})
}

// noticeFirstReplicaLocked starts to watch the replicas if INFO memory, which each periodic check reads anyway, shows
// that the server has got one.
func (e *endpoint) noticeFirstReplicaLocked(memoryInfo string) {
	if e.followsEndpoint() && servercheck.UsesMemoryForReplication(memoryInfo) {
		e.isReplicated = true
	}
}

// recordReplication records what a handshake has read about the replicas of a server.
func (e *endpoint) recordReplication(runID string, replication servercheck.Replication) {
	if !e.followsEndpoint() {
		return
	}
	e.mu.Lock()
	defer e.transport.UnlockAndRunCallbacks()
	// A master with a backlog and no follower may have lost its replicas before this node connected.
	e.mayHaveHadReplica = replication.HasBacklog
	e.recordReplicationLocked(runID, replication)
}

func (e *endpoint) recordReplicationLocked(runID string, replication servercheck.Replication) {
	if runID != e.runID {
		e.runID = runID
		e.mostFollowers = 0
		e.searchEnd = time.Time{}
		e.mayHaveHadReplica = replication.HasBacklog
	}
	e.isReplicated = replication.HasBacklog || replication.Replicas > 0
	e.mostFollowers = max(e.mostFollowers, replication.Followers)
	if replication.Replicas > 0 {
		e.mayHaveHadReplica = true
	}
	switch {
	case !e.isReplicated, !e.mayHaveHadReplica, replication.Followers >= max(1, e.mostFollowers):
		e.searchEnd = time.Time{}
	case e.searchEnd.IsZero(), replication.Followers < e.replication.Followers:
		e.searchEnd = time.Now().Add(successorSearchTime)
	}
	e.replication = replication

	if replication.Replicas > 0 && !e.target.Failover && !e.warned && e.options.OnReplicas != nil {
		e.warned = true
		e.transport.AfterUnlockLocked(func() { e.options.OnReplicas(e.options.Name, errHasReplicas) })
	}
}

// handleReplicationInfoLocked acts on the result of OpReadReplication.
func (e *endpoint) handleReplicationInfoLocked(info string) {
	// The last handshake may have been that of a Check, with another server. So the connection says whose INFO this is.
	if conn := e.transport.ConnLocked(); conn != nil {
		e.recordReplicationLocked(conn.runID, servercheck.ParseReplication(info))
		e.lookForSuccessorIfDueLocked()
	}
}

func (e *endpoint) lookForSuccessorIfDueLocked() {
	now := time.Now()
	isDue := now.Before(e.searchEnd) && now.Sub(e.lookedAt) >= minPauseBetweenLooks
	if isDue && !e.isLooking && e.runID != "" {
		e.isLooking = true
		e.lookedAt = now
		runID, replication := e.runID, e.replication
		e.options.Goroutines.Go(func() { e.lookForSuccessor(runID, replication) })
	}
}

// lookForSuccessor makes a new connection. If that reaches another master than the one described, the node moves.
func (e *endpoint) lookForSuccessor(runID string, current servercheck.Replication) {
	ctx, cancel := e.WithConnectTimeout(e.ctx)
	defer cancel()
	otherRunID, other := e.describeServerAtAddress(ctx)
	// A master that was just promoted lacks replicas too, and a stale DNS record must not lead back to the old one.
	isPredecessor := other.ID != "" && other.ID == current.PreviousID
	isSuccessor := otherRunID != "" && otherRunID != runID && !other.IsReplica && !isPredecessor

	e.mu.Lock()
	defer e.transport.UnlockAndRunCallbacks()
	e.isLooking = false
	if isSuccessor && e.runID == runID && e.ctx.Err() == nil {
		e.replacedRunID = runID
		e.leaveOldServerLocked()
	}
}
