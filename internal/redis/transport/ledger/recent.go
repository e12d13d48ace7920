package ledger

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// recentRelease is a confirmed release that the successor of its server may lack. A busy node has thousands, so it keeps
// no whole request.
type recentRelease struct {
	release protocol.Release
	// minHold is set instead if the release has left a placeholder.
	minHold *pendingRelease
	// runID identifies the server that has confirmed the release.
	runID       string
	confirmedAt time.Time
}

// Remember keeps a release that the server with this runID has confirmed, because a failover may undo it.
func (l *Ledger[C]) Remember(attempt Attempt, runID string, now time.Time) {
	if len(l.recent) == MaxPending {
		l.recent[0] = recentRelease{}
		l.recent = l.recent[1:]
	}
	recent := recentRelease{runID: runID, confirmedAt: now}
	if attempt.Req.Op == protocol.OpExpire {
		recent.minHold = newPendingRelease(attempt)
	} else {
		recent.release = protocol.ReleaseOf(attempt.Req) // A hand-over is repeated as a plain release (R6).
	}
	l.recent = append(l.recent, recent)
}

// Review makes the remembered releases due that another server than runID has confirmed, and returns those for which it
// has no room. It forgets the others if they are older than replicatedUpTo.
func (l *Ledger[C]) Review(runID string, replicatedUpTo, now time.Time) (anyIsDue bool, abandoned []protocol.Request) {
	kept := l.recent[:0]
	for _, recent := range l.recent {
		if recent.runID == runID {
			if !recent.confirmedAt.Before(replicatedUpTo) {
				kept = append(kept, recent)
			}
			continue
		}
		p := recent.dueAgain(now)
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

func (r recentRelease) dueAgain(now time.Time) *pendingRelease {
	p := r.minHold
	if p == nil {
		p = &pendingRelease{req: r.release.Request(), retryDelay: minReleaseRetryDelay}
		protocol.MarkTTLAsUnknown(&p.req) // The successor may fail over too, so it must be remembered again.
	}
	p.lastUnansweredAt = now
	p.dueAt = now
	return p
}
