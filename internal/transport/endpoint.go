package transport

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/servercheck"
)

const (
	// successorSearchTime is how long after the loss of a replica the node looks where its address leads. An operator
	// or a DNS record may take that long to follow a failover.
	successorSearchTime = 2 * time.Minute
	// minPauseBetweenLooks limits the new connections of a search, since a short MaxTTL makes the checks frequent.
	minPauseBetweenLooks = 500 * time.Millisecond
)

var errHasReplicas = errors.New("the master has replicas, and its address names no Sentinel: " +
	"if a replica is promoted, the old master may go on granting locks, so that one can have two holders. " +
	"List the Sentinels instead (redis+sentinel://HOST:26379/NAME, or a redis.NewFailoverClient), " +
	"or use masters without replicas")

// endpointState lets a node follow a failover behind a plain address, such as a Kubernetes Service or the primary
// endpoint of a rented service.
//
// Such an endpoint sends new connections to the promoted replica, but leaves the open ones with the old master. After
// a planned failover that one grants locks for some ten seconds more, and they outlast the quarantine of its successor.
// The rule for masters behind Sentinel would stop it, but also every master whose only replica is being replaced. So
// the master keeps its vote. Whenever it has lost a replica, the node looks where the address leads, and moves if
// another master answers. That shortens the time with two masters to about one periodic check, but does not bound it.
type endpointState struct {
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

// followsEndpoint reports whether the node has to notice a failover by itself. Without the restart guard nothing is
// promised after one, except that best effort follows Sentinel as redsync does.
func (n *Node) followsEndpoint() bool {
	hasPlainAddress := !n.target.Failover && !n.target.Cluster && n.hashSlot == nil
	return n.options.Guard && hasPlainAddress || n.followsSentinelWithoutGuard()
}

// readReplicationIfNeededLocked is the part of the periodic check that watches the replicas.
func (n *Node) readReplicationIfNeededLocked() {
	e := &n.address.endpoint
	// Best effort does not read INFO memory, which would show a first replica. A server without a runID refuses INFO.
	if e.isReplicated || n.options.BestEffort && e.runID != "" {
		n.submitInternalLocked(protocol.Request{Op: protocol.OpReadReplication})
		return
	}
	finder, canFindPeer := n.client.(driver.PeerFinder)
	if n.options.BestEffort && canFindPeer && !e.isLooking {
		e.isLooking = true
		n.goroutines.Go(func() { n.lookForNewPeer(finder) })
	}
}

// lookForNewPeer follows Sentinel for a user who may not run INFO. The node moves whenever a new connection reaches
// another address than the last one. That includes the first look, since a failover may have come before it.
func (n *Node) lookForNewPeer(finder driver.PeerFinder) {
	ctx, cancel := n.withConnectTimeout(n.ctx)
	defer cancel()
	peer, err := finder.FindPeer(ctx)

	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	e := &n.address.endpoint
	e.isLooking = false
	if err == nil && peer != e.peer {
		e.peer = peer
		n.leaveOldServerLocked()
	}
}

// leaveOldServerLocked replaces the open connection. It queues a request, because an idle node connects only for one.
func (n *Node) leaveOldServerLocked() {
	n.window.discardConn()
	n.submitInternalLocked(protocol.Request{Op: protocol.OpReadReplication})
}

// noticeFirstReplicaLocked starts to watch the replicas if INFO memory, which each periodic check reads anyway, shows
// that the server has got one.
func (n *Node) noticeFirstReplicaLocked(memoryInfo string) {
	if n.followsEndpoint() && servercheck.UsesMemoryForReplication(memoryInfo) {
		n.address.endpoint.isReplicated = true
	}
}

// recordReplication records what a handshake has read about the replicas of a server.
func (n *Node) recordReplication(runID string, replication servercheck.Replication) {
	if !n.followsEndpoint() {
		return
	}
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	// A master with a backlog and no follower may have lost its replicas before this node connected.
	n.address.endpoint.mayHaveHadReplica = replication.HasBacklog
	n.recordReplicationLocked(runID, replication)
}

func (n *Node) recordReplicationLocked(runID string, replication servercheck.Replication) {
	e := &n.address.endpoint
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

	if replication.Replicas > 0 && !n.target.Failover && !e.warned && n.options.OnReplicas != nil {
		e.warned = true
		n.afterUnlockLocked(func() { n.options.OnReplicas(n.Addr(), errHasReplicas) })
	}
}

// handleReplicationInfoLocked acts on the result of OpReadReplication.
func (n *Node) handleReplicationInfoLocked(info string) {
	// The last handshake may have been that of a Check, with another server. So the connection says whose INFO this is.
	if conn := n.window.conn; conn != nil && !n.window.mustReconnect {
		n.recordReplicationLocked(conn.runID, servercheck.ParseReplication(info))
		n.lookForSuccessorIfDueLocked()
	}
}

func (n *Node) lookForSuccessorIfDueLocked() {
	e := &n.address.endpoint
	now := time.Now()
	isDue := now.Before(e.searchEnd) && now.Sub(e.lookedAt) >= minPauseBetweenLooks
	if isDue && !e.isLooking && e.runID != "" {
		e.isLooking = true
		e.lookedAt = now
		runID, replication := e.runID, e.replication
		n.goroutines.Go(func() { n.lookForSuccessor(runID, replication) })
	}
}

// lookForSuccessor makes a new connection. If that reaches another master than the one described, the node moves.
func (n *Node) lookForSuccessor(runID string, current servercheck.Replication) {
	ctx, cancel := n.withConnectTimeout(n.ctx)
	defer cancel()
	otherRunID, other := n.describeServerAtAddress(ctx)
	// A master that was just promoted lacks replicas too, and a stale DNS record must not lead back to the old one.
	isPredecessor := other.ID != "" && other.ID == current.PreviousID
	isSuccessor := otherRunID != "" && otherRunID != runID && !other.IsReplica && !isPredecessor

	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	n.address.endpoint.isLooking = false
	if isSuccessor && n.address.endpoint.runID == runID && !n.closed {
		n.address.endpoint.replacedRunID = runID
		n.leaveOldServerLocked()
	}
}
