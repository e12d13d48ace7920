package transport

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// A master goes on confirming releases for a moment after its replica has been promoted, and one that crashes may not have
// replicated its last. The successor then has those keys, and its quarantine does not outlast a long lock. So a Node
// remembers such releases, and makes them pending again if it finds another server (R5).

const (
	// replicationTime is how long, beyond its lag, a master must go on voting until a release is taken to be on its
	// replicas. Without the guard, a replaced master votes until Sentinel demotes it some 10 s later.
	replicationTime = 30 * time.Second

	// shortTTLWithoutGuard is the longest TTL whose release is not remembered where no quarantine waits a key out.
	shortTTLWithoutGuard = 10 * time.Second
)

// recentRelease is a confirmed release that the successor of its server may lack. A busy Node has thousands, so it keeps
// no whole request.
type recentRelease struct {
	release protocol.Release
	// minHold is set instead if the release has left a placeholder.
	minHold *pendingRelease
	// runID identifies the server that has confirmed the release.
	runID       string
	confirmedAt time.Time
}

// failoverMayUndoLocked reports whether a failover could bring back a long lock, or lose the placeholder of a long MinHold.
func (n *Node) failoverMayUndoLocked(release *protocol.Request) bool {
	// A service may hide its replicas. That matters only without other nodes, which would outvote the successor.
	mayFailOver := n.mayHaveDouble() || n.address.endpoint.isReplicated || n.options.N == 1
	noticesFailover := n.monitorTimer != nil && n.address.runID != ""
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
	return release.TTL > longestShortTTL || protocol.HasUnknownTTL(release)
}

// rememberReleaseLocked keeps a release that the server of the window has confirmed, if a failover may undo it.
func (n *Node) rememberReleaseLocked(c *call, now time.Time) {
	if !n.failoverMayUndoLocked(c.req) {
		return
	}
	if len(n.recentReleases) == maxPendingReleases {
		n.recentReleases[0] = recentRelease{}
		n.recentReleases = n.recentReleases[1:]
	}
	recent := recentRelease{runID: n.address.runID, confirmedAt: now}
	if c.req.Op == protocol.OpExpire {
		recent.minHold = newPendingRelease(c)
	} else {
		recent.release = protocol.ReleaseOf(c.req) // A hand-over is repeated as a plain release (R6).
	}
	if conn := n.window.conn; conn != nil {
		recent.runID = conn.runID // A Check may have reached the successor already.
	}
	n.recentReleases = append(n.recentReleases, recent)
}

// reviewRecentReleasesLocked repeats the releases that another server than the present one has confirmed. It forgets those
// that are old enough, unless the server may have been replaced.
func (n *Node) reviewRecentReleasesLocked() {
	now := time.Now()
	searchesSuccessor := now.Before(n.address.endpoint.searchEnd)
	isStillMaster := n.status.isVoting() && !searchesSuccessor
	kept := n.recentReleases[:0]
	for _, recent := range n.recentReleases {
		isReplicated := isStillMaster && now.Sub(recent.confirmedAt) > n.FailoverLag()+replicationTime
		if recent.runID != n.address.runID {
			n.repeatOnSuccessorLocked(recent, now)
		} else if !isReplicated {
			kept = append(kept, recent)
		}
	}
	if len(kept) < len(n.recentReleases) {
		n.recentReleases = slices.Clone(kept) // The copy frees the memory of a burst.
	}
}

func (n *Node) repeatOnSuccessorLocked(recent recentRelease, now time.Time) {
	p := recent.minHold
	if p == nil {
		p = &pendingRelease{req: recent.release.Request(), retryDelay: minReleaseRetryDelay}
		protocol.MarkTTLAsUnknown(&p.req) // The successor may fail over too, so it must be remembered again.
	}
	if pending := n.releases.byValue[p.req.Value]; pending != nil {
		pending.replaceExpireIfReleased(p.req.Op)
		return
	}
	if !n.releases.insert(p) {
		n.reportAbandonedLocked(p.req, errTooManyReleases)
		return
	}
	p.lastUnansweredAt = now
	p.dueAt = now
	n.armReleaseTimerLocked(now)
}
