package upstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

const (
	// routineLookInterval is how often the node looks where its address leads, if its master has or had replicas.
	routineLookInterval = 5 * time.Second
	// successorSearchTime is how long after the loss of a replica the node looks more often. An operator or a DNS record
	// may take that long to follow a failover.
	successorSearchTime = 2 * time.Minute
	// minPauseBetweenLooks limits the new connections of a search, since a short MaxTTL makes the checks frequent.
	minPauseBetweenLooks = 500 * time.Millisecond
)

var errHasReplicas = errors.New("the master has replicas but is not accessed through Sentinel: " +
	"a failover is safe for locks within the MaxTTL if no client can write to the old master after the switch, " +
	"and otherwise a lock can have two holders (see docs/safety.md#failover-behind-one-endpoint); " +
	"to rule that out, use masters without replicas, or connect through Sentinel if you run it " +
	"(redis+sentinel://HOST:26379/NAME, or redis.NewFailoverClient)")

var errHasReplicasAndCannotFollow = fmt.Errorf("%w; in addition, this client reuses your application's connections, "+
	"so the Locker may stay on the previous master after the address points to the new one: "+
	"pass the underlying *redis.Client, or use New instead of FromClients with rueidis and valkey-go", errHasReplicas)

// endpoint lets a node follow a failover behind a plain address, such as a Kubernetes Service or the primary endpoint
// of a managed service.
//
// Such an endpoint sends new connections to the promoted replica, but leaves the open ones with the old master. After
// a planned failover that one grants locks for some ten seconds more, and they outlast the quarantine of its successor.
// The rule for masters behind Sentinel would stop it, but also every master whose only replica is being replaced. So
// the master keeps its vote, and the node makes a "look": it opens a connection, and moves if another master answers.
//
// The node looks every few seconds even if all replicas seem present, because it cannot know of a replica that left
// before it connected. When it sees one leave, it starts a "search", in which it looks at each periodic check. Looks
// shorten the time with two masters, but do not bound it. A look that fails has no effect on the node.
type endpoint struct {
	*common
	// isFollowed says that a handshake has found a single server whose failover the node has to notice by itself.
	isFollowed bool
	// isReplicated says that the periodic check reads INFO replication. A server without replicas is spared that.
	isReplicated bool
	// runID identifies the server that replication and mostFollowers are about.
	runID string
	// replication is the last reading.
	replication   servercheck.Replication
	mostFollowers int
	// mayHaveHadReplica is false if the server has listed no replica and had no backlog at the handshake. A backlog that
	// appears later without a replica comes from a backup.
	mayHaveHadReplica bool
	// hasSeenReplica says that some server at the address has listed a replica. It is never reset, because that replica
	// may still be promoted after its master has restarted or freed its backlog.
	hasSeenReplica bool
	// searchEnd is when the search for a successor ends. It is zero while no replica is missing.
	searchEnd time.Time
	// isLooking says that a look is under way. lookedAt is when the last one began, or else the first handshake.
	isLooking bool
	lookedAt  time.Time
	// failedLooks counts the latest looks in a row that reached no server.
	failedLooks int
	// confirmedRunID identifies the last server that both the node's connection and a look have reached. A wrapper may
	// send its commands to another address than the client inside it, which makes the looks. So a pooled node leaves
	// only a confirmed server.
	confirmedRunID string
	// replaced is the last master for which a successor was found.
	replaced replacedMaster
	// drainRounds counts the handshakes that have been rejected since replaced was set.
	drainRounds int
	// peer is the remote address that lookForNewPeer has found last, or empty.
	peer string
	// lastWarning is the last argument of OnReplicas, or nil.
	lastWarning error
}

// replacedMaster identifies a server during one term as master. It gets a new replicationID if it is promoted again.
type replacedMaster struct{ runID, replicationID string }

// MayFailOverLocked reports whether a replica could replace the server. Unlike [Facts.MayBeReplaced], it also takes
// into account replication that was discovered behind a plain address.
func (s *Server) MayFailOverLocked() bool { return s.MayBeReplaced() || s.endpoint.isReplicated }

// SearchEndLocked returns until when the Server looks more often for a new master, because a replica has disappeared
// and may have been promoted. It returns the zero time if no replica is missing.
func (s *Server) SearchEndLocked() time.Time { return s.endpoint.searchEnd }

// followsEndpoint reports whether the node has to notice a failover by itself.
func (f *Facts) followsEndpoint() bool {
	hasPlainAddress := !f.target.Failover && !f.target.Cluster && f.hashSlot == nil
	return hasPlainAddress || f.followsSentinelWithoutGuard()
}

// followsSentinelWithoutGuard reports whether a best-effort node has to notice by itself that Sentinel has promoted a
// replica. go-redis then closes the connections of its own pool, but the old master serves others for ten seconds more.
func (f *Facts) followsSentinelWithoutGuard() bool {
	return f.options.BestEffort && f.target.Failover && !f.target.Pooled
}

// hasOrHadReplicas reports whether the address may come to lead to a promoted replica.
func (e *endpoint) hasOrHadReplicas() bool {
	return e.hasSeenReplica || e.isReplicated && e.mayHaveHadReplica
}

// checkLocked is the part of the periodic check that watches the replicas and the address.
func (e *endpoint) checkLocked() {
	// The first failure is retried soon. If the dial was merely slow, its connection is waiting by then.
	if e.failedLooks == 1 {
		e.lookIfDueLocked(minPauseBetweenLooks)
	} else {
		e.lookIfDueLocked(routineLookInterval)
	}
	// Best effort does not read INFO memory, which would show a first replica. A server without a runID refuses INFO.
	if e.isReplicated || e.followsSentinelWithoutGuard() && e.runID != "" {
		e.transport.SubmitLocked(protocol.Request{Op: protocol.OpReadReplication})
		return
	}
	finder, canFindPeer := e.client.(driver.PeerFinder)
	if e.followsSentinelWithoutGuard() && canFindPeer && !e.isLooking {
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
	if e.isFollowed && servercheck.UsesMemoryForReplication(memoryInfo) {
		e.isReplicated = true
	}
}

// recordReplication records what a handshake has read about the replicas of a server.
func (e *endpoint) recordReplication(runID string, server servercheck.Description) {
	// The address of a cluster may lead to any of its masters, none of which is the successor of another.
	if !e.followsEndpoint() || server.InCluster || server.Placement != keyspace.OneServer {
		return
	}
	replication := server.Replication()
	e.mu.Lock()
	defer e.transport.UnlockAndRunCallbacks()
	if !e.isFollowed {
		e.isFollowed = true
		e.lookedAt = time.Now()
	}
	mustConfirm := e.target.Pooled && runID != e.runID
	// A master with a backlog and no follower may have lost its replicas before this node connected.
	e.mayHaveHadReplica = replication.HasBacklog
	e.recordReplicationLocked(runID, replication)
	if mustConfirm {
		e.lookIfDueLocked(0) // The next routine look may be too late, because a failover may come first.
	}
}

func (e *endpoint) recordReplicationLocked(runID string, replication servercheck.Replication) {
	if runID != e.runID {
		// The application's pool may reach the successor before any look does.
		if e.target.Pooled && replication.Succeeds(e.replication) {
			e.markReplacedLocked(e.replication)
		}
		e.runID = runID
		e.mostFollowers = 0
		e.searchEnd = time.Time{}
		e.mayHaveHadReplica = replication.HasBacklog
	}
	e.isReplicated = replication.HasBacklog || replication.Replicas > 0
	e.mostFollowers = max(e.mostFollowers, replication.Followers)
	if replication.Replicas > 0 {
		e.mayHaveHadReplica = true
		e.hasSeenReplica = true
	}
	switch {
	case !e.hasSeenReplica: // A backlog alone may come from a backup, which is no reason to warn.
	case e.canOpenNewConnection():
		e.warnLocked(errHasReplicas)
	default:
		e.warnLocked(errHasReplicasAndCannotFollow)
	}
	switch {
	case !e.isReplicated, !e.mayHaveHadReplica, replication.Followers >= max(1, e.mostFollowers):
		e.searchEnd = time.Time{}
	case e.searchEnd.IsZero(), replication.Followers < e.replication.Followers:
		e.searchEnd = time.Now().Add(successorSearchTime)
	}
	e.replication = replication
}

// markReplacedLocked records that the node's server, which replication describes, has a successor.
func (e *endpoint) markReplacedLocked(replication servercheck.Replication) {
	if master := (replacedMaster{runID: e.runID, replicationID: replication.ID}); master != e.replaced {
		e.replaced = master
		e.drainRounds = 0
	}
}

// warnLocked reports once that the server has replicas, and once more if the client later turns out to be unable to
// follow. Without the restart guard, nothing is promised after a failover.
func (e *endpoint) warnLocked(warning error) {
	isReported := errors.Is(e.lastWarning, warning)
	if isReported || !e.options.Guard || e.options.OnReplicas == nil {
		return
	}
	e.lastWarning = warning
	e.transport.AfterUnlockLocked(func() { e.options.OnReplicas(e.options.Name, warning) })
}

// handleReplicationInfoLocked acts on the result of OpReadReplication.
func (e *endpoint) handleReplicationInfoLocked(info string) {
	// The last handshake may have been that of a Check, with another server. So the connection says whose INFO this is.
	conn := e.transport.ConnLocked()
	if conn == nil {
		return
	}
	e.recordReplicationLocked(conn.runID, servercheck.ParseReplication(info))
	if time.Now().Before(e.searchEnd) {
		e.lookIfDueLocked(minPauseBetweenLooks)
	}
}

// lookIfDueLocked starts a look if the last one began at least pause ago.
func (e *endpoint) lookIfDueLocked(pause time.Duration) {
	now := time.Now()
	if !e.hasOrHadReplicas() || e.runID == "" || e.isLooking || now.Sub(e.lookedAt) < pause {
		return
	}
	e.isLooking = true
	e.lookedAt = now
	runID, replication := e.runID, e.replication
	e.options.Goroutines.Go(func() { e.lookForSuccessor(runID, replication) })
}

// lookForSuccessor makes a new connection. If that reaches another master than the one described, the node moves.
func (e *endpoint) lookForSuccessor(runID string, current servercheck.Replication) {
	// A look gets as much time as a probe, so that a slow OnConnect function does not make every look fail.
	ctx, cancel := context.WithTimeout(e.ctx, e.ConnectTimeout()+e.options.StallTimeout)
	defer cancel()
	otherRunID, other := e.describeServerViaNewConnection(ctx)

	e.mu.Lock()
	defer e.transport.UnlockAndRunCallbacks()
	e.isLooking = false
	if otherRunID == "" {
		e.failedLooks++
	} else {
		e.failedLooks = 0
	}
	isMaster := otherRunID != "" && !other.IsReplica
	// A stale DNS record must not lead back to the old master.
	isSuccessor := isMaster && !current.Succeeds(other)
	switch {
	case otherRunID == runID:
		e.confirmedRunID = runID
	case e.runID != runID, e.ctx.Err() != nil: // The result is out of date.
	case e.failedLooks == 1: // One failure may be transient, so the node waits for the next look.
	case e.target.Pooled && e.confirmedRunID != runID:
		// The node never sees a replica that was promoted before it connected, so another master is evidence enough.
		if e.hasSeenReplica || isMaster {
			e.warnLocked(errHasReplicasAndCannotFollow)
		}
	case isSuccessor:
		e.markReplacedLocked(current)
		e.leaveOldServerLocked()
	}
}
