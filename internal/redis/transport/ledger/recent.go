package ledger

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// recentRelease is a confirmed release that may not have reached the replicas yet. A busy node has thousands of them,
// so it stores a protocol.Release instead of the much larger protocol.Request.
type recentRelease struct {
	release protocol.Release
	// expire is set instead of release if the request was an Expire, whose placeholder must be restored too.
	expire *pendingRelease
	// runID identifies the server that has confirmed the release.
	runID       string
	confirmedAt time.Time
}

// Remember keeps a confirmed release, so that [Ledger.Review] can retry it after a failover. runID is the Redis run_id
// of the server that confirmed it. Only the latest [MaxPending] releases are kept.
func (l *Ledger[C]) Remember(attempt Attempt, runID string, now time.Time) {
	if len(l.recent) == MaxPending {
		l.recent[0] = recentRelease{}
		l.recent = l.recent[1:]
	}
	recent := recentRelease{runID: runID, confirmedAt: now}
	if attempt.Req.Op == protocol.OpExpire {
		recent.expire = newPendingRelease(attempt)
	} else {
		// A handoff is retried as a plain release (R6).
		req := attempt.Req
		recent.release = protocol.Release{Key: req.Key, Value: req.Value, RestoreValue: req.OldValue, RepeatFor: req.TTL}
	}
	l.recent = append(l.recent, recent)
}

// Review compares the remembered releases with runID, which identifies the current server.
//
// A release that a different server confirmed may have been lost in a failover. Unless it is already pending, it
// becomes due immediately, or is returned in abandoned if the Ledger is full. If anyIsDue is true, the caller should
// call [Ledger.StartDue].
//
// A release that the current server confirmed before replicatedUpTo is forgotten. The zero time keeps all of them.
func (l *Ledger[C]) Review(runID string, replicatedUpTo, now time.Time) (anyIsDue bool, abandoned []protocol.Request) {
	kept := l.recent[:0]
	for _, recent := range l.recent {
		if recent.runID == runID {
			if !recent.confirmedAt.Before(replicatedUpTo) {
				kept = append(kept, recent)
			}
			continue
		}
		p := recent.toPending(now)
		if pending := l.pending[p.req.Value]; pending != nil {
			pending.replaceExpireIfReleased(p.req.Op)
		} else if l.insert(p) {
			anyIsDue = true
		} else {
			abandoned = append(abandoned, p.req)
		}
	}
	if len(kept) < len(l.recent) {
		l.recent = slices.Clone(kept) // The copy frees the memory of a burst.
	}
	return anyIsDue, abandoned
}

// toPending returns the release as a pending release that is due immediately.
func (r recentRelease) toPending(now time.Time) *pendingRelease {
	p := r.expire
	if p == nil {
		p = &pendingRelease{req: r.release.Request(), retryDelay: minReleaseRetryDelay}
		p.req.HasUnknownTTL = true // The new master may fail over too, so the retry must be remembered again.
	}
	p.lastUnansweredAt = now
	p.dueAt = now
	return p
}
