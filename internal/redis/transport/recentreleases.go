package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/ledger"
)

// A master keeps confirming releases for a moment after its replica has been promoted, and a master that crashes may
// not have replicated its last releases. The successor then has those keys, and its quarantine does not outlast a long
// lock. So a Node remembers such releases, and makes them pending again if it finds another server (R5).

const (
	// replicationTime is how long, beyond its lag, a master must continue voting before a release is assumed to be on
	// its replicas. Without the guard, a replaced master votes until Sentinel demotes it some 10 s later.
	replicationTime = 30 * time.Second

	// shortTTLWithoutGuard is the longest TTL whose release is not remembered where no quarantine waits a key out.
	shortTTLWithoutGuard = 10 * time.Second
)

// failoverMayUndoLocked reports whether a failover could bring back a long lock, or lose the placeholder of a long MinHold.
func (n *Node) failoverMayUndoLocked(release *protocol.Request) bool {
	// A service may hide its replicas. That matters only without other nodes, which would outvote the successor.
	mayFailOver := n.server.MayFailOverLocked() || n.options.N == 1
	noticesFailover := n.server.ChecksServerLocked() && n.server.RunIDLocked() != ""
	if !mayFailOver || !noticesFailover {
		return false
	}
	longestShortTTL := n.MaxTTL()
	if !n.options.Guard {
		longestShortTTL = shortTTLWithoutGuard
	}
	if release.Op == protocol.OpExpire && protocol.ExpireOf(release).PlaceholderTTL > longestShortTTL {
		return true
	}
	return release.TTL > longestShortTTL || release.HasUnknownTTL
}

// rememberReleaseLocked keeps a release that the server of the window has confirmed, if a failover may undo it.
func (n *Node) rememberReleaseLocked(c *call, now time.Time) {
	if !n.failoverMayUndoLocked(c.req) {
		return
	}
	runID := n.server.RunIDLocked()
	if conn := n.window.conn; conn != nil {
		runID = conn.RunID() // A Check may have reached the successor already.
	}
	n.ledger.Remember(c.asAttempt(), runID, now)
}

// reviewRecentReleasesLocked repeats the releases that another server than the present one has confirmed. It forgets those
// that are old enough, unless the server may have been replaced.
func (n *Node) reviewRecentReleasesLocked() {
	now := time.Now()
	searchesSuccessor := now.Before(n.server.SearchEndLocked())
	var replicatedUpTo time.Time
	if isStillMaster := n.status.IsVoting() && !searchesSuccessor; isStillMaster {
		replicatedUpTo = now.Add(-n.facts.FailoverLag() - replicationTime)
	}
	anyIsDue, abandoned := n.ledger.Review(n.server.RunIDLocked(), replicatedUpTo, now)
	n.reportAbandonedLocked(ledger.ErrFull, abandoned...)
	if anyIsDue {
		n.releaseAlarm.ringBy(now)
	}
}
