package upstream

// This file has what a node does when the replicas of a master behind Sentinel do not let it vote (R9). The rule itself
// is in replicas.lua.

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

const (
	// minSearchPause is the pause between the first searches for another master. After a planned failover, a holder has
	// about three seconds to reach the new one.
	minSearchPause = 500 * time.Millisecond
	// maxSearchPause is the pause once replicas have been missing for long. It still leaves time to check long locks
	// during the quarantine of a new master (R19).
	maxSearchPause = 3 * time.Second
	// acknowledgementWait is how long a handshake waits for a replica, which acknowledges once a second unasked.
	acknowledgementWait = 1500 * time.Millisecond
	// maxAcknowledgementPause is the longest that a handshake goes without a reply meanwhile.
	maxAcknowledgementPause = 50 * time.Millisecond
)

// sentinel handles a master behind Sentinel that cannot vote because its replicas have not confirmed it. A replica may
// have been promoted, so sentinel searches for the new master by reconnecting, at a limited rate.
type sentinel struct {
	*common
	guard *guard
	// firstSearchAt and lastSearchAt are the first and the last search since the replicas have left.
	firstSearchAt time.Time
	lastSearchAt  time.Time
}

// startSearch reports whether a search is due, and records it if so. The pause grows, because a replica may be away
// for hours, and each search costs the master a login.
func (s *sentinel) startSearch(now time.Time) bool {
	sinceLast := now.Sub(s.lastSearchAt)
	pause := min(max(s.lastSearchAt.Sub(s.firstSearchAt)/4, minSearchPause), maxSearchPause)
	if sinceLast < pause {
		return false
	}
	// The periodic check would have caused a search by now, so the replicas have been back in between.
	if sinceLast > 2*maxSearchPause {
		s.firstSearchAt = now
	}
	s.lastSearchAt = now
	return true
}

// reconnectIfReplicasLeftLocked replaces the connection if a reply says that the master may have been replaced. The
// next one leads to the master that Sentinel names now, and its handshake waits for an acknowledgement.
func (s *sentinel) reconnectIfReplicasLeftLocked(replyErr error, now time.Time) {
	mayBeReplaced := errors.Is(replyErr, nodeerror.ErrReplicaMissing) || replyErr == nodeerror.ErrReplicaUnconfirmed
	if !mayBeReplaced || s.transport.ConnLocked() == nil || !s.startSearch(now) {
		return
	}
	s.transport.ReconnectLocked(NewSocket)
	s.transport.SubmitLocked(s.guard.watchRequest()) // An idle node connects only if it has a request to send.
}

// awaitAcknowledgement prolongs a handshake until a replica has confirmed a master that no client has used for a time.
// Otherwise the first TryLock of an application would fail. If none does, the handshake succeeds all the same.
func (s *sentinel) awaitAcknowledgement(ctx context.Context, conn *Conn) error {
	if conn.abstention != nodeerror.ErrReplicaUnconfirmed {
		return nil
	}
	// Each reply restarts the node timeout, so the pause must be well below that.
	pause := max(time.Millisecond, min(s.options.Timeout/4, maxAcknowledgementPause))
	giveUpAt := time.Now().Add(acknowledgementWait)
	if deadline, ok := ctx.Deadline(); ok && deadline.Add(-s.options.Timeout).Before(giveUpAt) {
		giveUpAt = deadline.Add(-s.options.Timeout)
	}
	// WAIT has the replicas acknowledge at once. It only saves time, so the user need not have the right to it.
	if _, err := servercheck.Query(ctx, conn, []any{"wait", 1, pause.Milliseconds()}); !nodeerror.ServerReplied(err) {
		return err
	}
	for {
		if err := s.guard.admit(ctx, conn); err != nil {
			return err
		}
		if conn.abstention != nodeerror.ErrReplicaUnconfirmed || time.Now().Add(pause).After(giveUpAt) {
			return nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
