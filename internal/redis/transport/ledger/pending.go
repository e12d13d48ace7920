package ledger

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// minReleaseRetryDelay is the delay before the first retry of a release. It doubles with each further attempt.
	minReleaseRetryDelay = 250 * time.Millisecond
	// maxReleaseRetryDelay is the longest delay between two attempts of a release.
	maxReleaseRetryDelay = 2 * time.Second
	// MaxPending is the number of pending releases at which further releases are abandoned. The limit is twice as high
	// for a release whose TTL exceeds a minute. MaxPending also limits the releases that [Ledger.Remember] keeps.
	MaxPending = 16384
)

// ErrFull is the reason for abandoning a release when too many are already pending; see [MaxPending].
var ErrFull = errors.New("too many releases are waiting to be retried on this node")

// pendingRelease is a release that has to be sent again, for one of two reasons.
//
// If the release itself was not answered, it is retried until it is. If the release found nothing
// but its acquire was never answered, that acquire may still lie in a socket buffer of a stopped
// server, or be sent again by TCP. It would then take effect after the release, with its whole TTL.
// So the release is retried until a TTL, or at most 15 minutes, has passed since the node last failed to reply.
type pendingRelease struct {
	req protocol.Request
	// placeholderEnd is the PlaceholderEnd of the first attempt. It is used only for an Expire.
	placeholderEnd time.Time
	// mayHaveSucceeded is true if an earlier attempt was sent but not answered. If the next attempt finds the value gone,
	// the earlier attempt is taken to have deleted it.
	mayHaveSucceeded bool
	// lastUnansweredAt is when the node last failed to reply to a request about this value.
	lastUnansweredAt time.Time
	// retryDelay is the delay that follows if the next attempt fails too.
	retryDelay time.Duration
	// dueAt is the time of the next attempt. It is zero while an attempt is queued or in flight.
	dueAt time.Time
	// sequenceNumber numbers the pending releases from the oldest to the newest.
	sequenceNumber int
}

// isQueuedOrInFlight reports whether an attempt is in progress.
func (p *pendingRelease) isQueuedOrInFlight() bool { return p.dueAt.IsZero() }

// keyExpiresBy returns when the key will have expired by itself, unless the server executes an old acquire late.
func (p *pendingRelease) keyExpiresBy() time.Time { return p.lastUnansweredAt.Add(p.req.TTL) }

// startAttempt marks the release as in progress, and returns the request to send. For an Expire, it shortens the TTL of
// the placeholder to the time that remains, so that a retry does not prolong the MinHold.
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
// Expire, because the application no longer wants a placeholder to block the lock.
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

// newPendingRelease copies the request of an attempt for later retries. The copy is detached from the original quorum
// round, because a retry is needed even after the other nodes have decided the outcome.
func newPendingRelease(attempt Attempt) *pendingRelease {
	req := *attempt.Req
	req.Decided = nil
	req.StallTimeout = nil
	req.AllowsDirectSend = false
	if req.Op == protocol.OpHandoff {
		req.Op = protocol.OpRelease // A retry makes no handoff. The next waiter is notified by other nodes, or polls.
	}
	return &pendingRelease{req: req, placeholderEnd: attempt.PlaceholderEnd, retryDelay: minReleaseRetryDelay}
}

// add creates and inserts the pending release for an attempt. It returns nil if too many are pending already.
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
		limit *= 2 // Reserve room for locks with a long TTL, because their leftover keys block other clients the longest.
	}
	if len(l.pending) >= limit {
		return false
	}
	l.lastSequenceNumber++
	p.sequenceNumber = l.lastSequenceNumber
	l.pending[p.req.Value] = p
	return true
}

// oldestFirst returns all pending releases in the order in which they were inserted.
func (l *Ledger[C]) oldestFirst() []*pendingRelease {
	return slices.SortedFunc(maps.Values(l.pending), func(a, b *pendingRelease) int {
		return a.sequenceNumber - b.sequenceNumber
	})
}

// countInProgress returns how many releases are queued or in flight.
func (l *Ledger[C]) countInProgress() (count int) {
	for _, p := range l.pending {
		if p.isQueuedOrInFlight() {
			count++
		}
	}
	return count
}

// StartDue marks the releases that are due as in progress, and returns them oldest first. It stops when limit releases
// are in progress. The caller must send each request and report the result to [Ledger.Failed] or [Ledger.Answered].
// next is the time at which to call StartDue again, or the zero time if no release is waiting.
func (l *Ledger[C]) StartDue(limit int, now time.Time) (due []protocol.Request, next time.Time) {
	inProgress := l.countInProgress()
	for _, p := range l.oldestFirst() {
		switch {
		case p.isQueuedOrInFlight():
			// Its reply decides whether there is another attempt.
		case inProgress >= limit:
			next = Earliest(next, now.Add(minReleaseRetryDelay/5))
		case p.dueAt.After(now):
			next = Earliest(next, p.dueAt)
		default:
			inProgress++
			due = append(due, p.startAttempt(now))
		}
	}
	return due, next
}

// StartAll is like [Ledger.StartDue], but has no limit and also starts the releases that are not due yet.
func (l *Ledger[C]) StartAll(now time.Time) (started []protocol.Request) {
	started = make([]protocol.Request, 0, len(l.pending))
	for _, p := range l.oldestFirst() {
		if !p.isQueuedOrInFlight() {
			started = append(started, p.startAttempt(now))
		}
	}
	return started
}

// AbandonAll removes all pending releases and returns them oldest first. It also removes the unconfirmed acquires of
// their values.
func (l *Ledger[C]) AbandonAll(now time.Time) (abandoned []protocol.Request) {
	abandoned = make([]protocol.Request, 0, len(l.pending))
	for _, p := range l.oldestFirst() {
		abandoned = append(abandoned, p.startAttempt(now))
		delete(l.unconfirmed, p.req.Value)
	}
	clear(l.pending)
	return abandoned
}

// HasLiveKeys reports whether the key of any pending release may not have expired yet.
func (l *Ledger[C]) HasLiveKeys(now time.Time) bool {
	for _, p := range l.pending {
		if now.Before(p.keyExpiresBy()) {
			return true
		}
	}
	return false
}
