package ledger

import (
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// minReleaseRetryDelay is the pause before a release is first tried again. It doubles
	// with each further attempt.
	minReleaseRetryDelay = 250 * time.Millisecond
	// maxReleaseRetryDelay is the longest pause between two attempts of a release.
	maxReleaseRetryDelay = 2 * time.Second
	// MaxPending limits the releases that wait to be retried. Further ones are abandoned.
	MaxPending = 16384
)

// pendingRelease is a release that has to be sent again, for one of two reasons.
//
// If the release itself was not answered, it is retried until it is. If the release found nothing
// but its acquire was never answered, that acquire may still lie in a socket buffer of a stopped
// server, or be sent again by TCP. It would then take effect after the release, with its whole TTL.
// So the release is retried until a TTL, or at most 15 minutes, has passed since the node last failed to reply.
type pendingRelease struct {
	req protocol.Request
	// placeholderEnd counts only for an Expire, which keeps the name taken for the rest of a MinHold. It is the time
	// at which the name becomes free.
	placeholderEnd time.Time
	// mayHaveSucceeded is true if an earlier attempt was sent but not answered. If the next attempt finds the value gone,
	// the earlier attempt is taken to have deleted it.
	mayHaveSucceeded bool
	// lastUnansweredAt is when the node last failed to reply to a request about this value.
	lastUnansweredAt time.Time
	// retryDelay is the pause that follows if the next attempt fails too.
	retryDelay time.Duration
	// dueAt is the time of the next attempt. It is zero while an attempt is queued or in flight.
	dueAt time.Time
	// sequenceNumber numbers the pending releases from the oldest to the newest.
	sequenceNumber int
}

// isQueuedOrInFlight reports whether an attempt is under way.
func (p *pendingRelease) isQueuedOrInFlight() bool { return p.dueAt.IsZero() }

// keyExpiresBy returns when the key is gone without the release, unless the server executes an old acquire late.
func (p *pendingRelease) keyExpiresBy() time.Time { return p.lastUnansweredAt.Add(p.req.TTL) }

// startAttempt marks the release as under way, and returns the request to send. An Expire keeps the name taken for a
// while, so its duration is cut to the time that remains.
func (p *pendingRelease) startAttempt(now time.Time) protocol.Request {
	p.dueAt = time.Time{}
	if p.req.Op != protocol.OpExpire {
		return p.req
	}
	expire := protocol.ExpireOf(&p.req)
	expire.PlaceholderTTL = min(expire.PlaceholderTTL, max(p.placeholderEnd.Sub(now), time.Millisecond))
	req := expire.Request()
	protocol.ReusePrepared(&req, &p.req)
	return req
}

// replaceExpireIfReleased updates a pending release when the same value is released again. A Release replaces a pending
// Expire, because the caller no longer wants the name to stay taken.
func (p *pendingRelease) replaceExpireIfReleased(later protocol.Op) {
	if p.req.Op == protocol.OpExpire && later == protocol.OpRelease {
		p.req.Op = protocol.OpRelease
	}
}

// backOff sets the time of the next attempt, after one has failed.
func (p *pendingRelease) backOff(now time.Time) {
	p.dueAt = now.Add(p.retryDelay)
	p.retryDelay = min(2*p.retryDelay, maxReleaseRetryDelay)
}

// newPendingRelease returns what it takes to repeat a release.
func newPendingRelease(attempt Attempt) *pendingRelease {
	req := *attempt.Req
	req.Decided = nil
	protocol.SetPatience(&req, nil)
	if req.Op == protocol.OpPass {
		req.Op = protocol.OpRelease // No hand-over now: the next waiter is notified by other nodes, or polls.
	}
	return &pendingRelease{req: req, placeholderEnd: attempt.PlaceholderEnd, retryDelay: minReleaseRetryDelay}
}

// add makes a release pending. It returns nil if too many are pending already.
func (l *Ledger[C]) add(attempt Attempt) *pendingRelease {
	p := newPendingRelease(attempt)
	if !l.insert(p) {
		return nil
	}
	return p
}

// insert makes a release pending, and returns false if too many are pending already.
func (l *Ledger[C]) insert(p *pendingRelease) bool {
	limit := MaxPending
	if p.req.TTL > time.Minute {
		limit *= 2 // The releases of short locks must not crowd out one whose key would block its name for long.
	}
	if len(l.pending) >= limit {
		return false
	}
	l.lastSequenceNumber++
	p.sequenceNumber = l.lastSequenceNumber
	l.pending[p.req.Value] = p
	return true
}

// oldestFirst returns all pending releases.
func (l *Ledger[C]) oldestFirst() []*pendingRelease {
	return slices.SortedFunc(maps.Values(l.pending), func(a, b *pendingRelease) int {
		return a.sequenceNumber - b.sequenceNumber
	})
}

// countUnderWay returns how many releases are queued or in flight.
func (l *Ledger[C]) countUnderWay() (count int) {
	for _, p := range l.pending {
		if p.isQueuedOrInFlight() {
			count++
		}
	}
	return count
}
