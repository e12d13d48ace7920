package transport

import (
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// minReleaseRetryDelay is the pause before a release is first tried again. It doubles
	// with each further try.
	minReleaseRetryDelay = 250 * time.Millisecond
	// maxReleaseRetryDelay is the longest pause between two tries of a release.
	maxReleaseRetryDelay = 2 * time.Second
	// maxPendingReleases limits the releases that wait to be retried. Further ones are abandoned.
	maxPendingReleases = 16384
)

// pendingReleases holds the releases that one node has to be sent again (R5).
type pendingReleases struct {
	// byValue holds the releases by their value.
	byValue map[string]*pendingRelease
	// lastSequenceNumber is the serial number of the newest release.
	lastSequenceNumber int
	// timer fires when the next retry is due, or when an entry of Node.unconfirmedAcquires expires.
	timer *time.Timer
	// timerAt is when timer fires. It is zero if timer is not running.
	timerAt time.Time
}

// pendingRelease is a release that has to be sent again, for one of two reasons.
//
// If the release itself was not answered, it is retried until it is. If the release found nothing
// but its acquire was never answered, that acquire may still lie in a socket buffer of a stopped
// server, or be sent again by TCP. It would then take effect after the release, with its whole TTL.
// So the release is retried until a TTL, or at most 15 minutes, has passed since the node last failed to reply.
type pendingRelease struct {
	req protocol.Request
	// placeholderEnd is set for an Expire, which keeps the name taken for the rest of a MinHold. It is the time
	// at which the name becomes free.
	placeholderEnd time.Time
	// mayHaveSucceeded is true if an earlier try was sent but not answered. If the next try finds the value gone,
	// the earlier try is taken to have deleted it.
	mayHaveSucceeded bool
	// lastUnansweredAt is when the node last failed to reply to a request about this value.
	lastUnansweredAt time.Time
	// retryDelay is the pause that follows if the next try fails too.
	retryDelay time.Duration
	// dueAt is the time of the next try. It is zero while a try is queued or in flight.
	dueAt time.Time
	// sequenceNumber numbers the pending releases from the oldest to the newest.
	sequenceNumber int
}

// isQueuedOrInFlight reports whether a try is under way.
func (p *pendingRelease) isQueuedOrInFlight() bool { return p.dueAt.IsZero() }

// keyExpiresBy returns when the key is gone without the release, unless the server executes an old acquire late.
func (p *pendingRelease) keyExpiresBy() time.Time { return p.lastUnansweredAt.Add(p.req.TTL) }

// startTry marks the release as under way, and returns the request to send. An Expire keeps the name taken for a
// while, so its duration is cut to the time that remains.
func (p *pendingRelease) startTry() protocol.Request {
	p.dueAt = time.Time{}
	if p.req.Op != protocol.OpExpire {
		return p.req
	}
	expire := protocol.ExpireOf(&p.req)
	expire.PlaceholderTTL = min(expire.PlaceholderTTL, max(time.Until(p.placeholderEnd), time.Millisecond))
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

// backOff sets the time of the next try, after one has failed.
func (p *pendingRelease) backOff(now time.Time) {
	p.dueAt = now.Add(p.retryDelay)
	p.retryDelay = min(2*p.retryDelay, maxReleaseRetryDelay)
}

// newPendingRelease returns what it takes to repeat the release of a call.
func newPendingRelease(c *call) *pendingRelease {
	req := *c.req
	req.Decided = nil
	protocol.SetPatience(&req, nil)
	if req.Op == protocol.OpPass {
		req.Op = protocol.OpRelease // No hand-over now: the next waiter is notified by other nodes, or polls.
	}
	p := &pendingRelease{req: req, retryDelay: minReleaseRetryDelay}
	if req.Op == protocol.OpExpire {
		p.placeholderEnd = c.placeholderEnd()
	}
	return p
}

// add makes the release of a call pending. It returns nil if too many are pending already.
func (s *pendingReleases) add(c *call) *pendingRelease {
	p := newPendingRelease(c)
	if !s.insert(p) {
		return nil
	}
	return p
}

// insert makes a release pending, and returns false if too many are pending already.
func (s *pendingReleases) insert(p *pendingRelease) bool {
	limit := maxPendingReleases
	if p.req.TTL > time.Minute {
		limit *= 2 // The releases of short locks must not crowd out one whose key would block its name for long.
	}
	if len(s.byValue) >= limit {
		return false
	}
	s.lastSequenceNumber++
	p.sequenceNumber = s.lastSequenceNumber
	s.byValue[p.req.Value] = p
	return true
}

// oldestFirst returns all pending releases.
func (s *pendingReleases) oldestFirst() []*pendingRelease {
	return slices.SortedFunc(maps.Values(s.byValue), func(a, b *pendingRelease) int {
		return a.sequenceNumber - b.sequenceNumber
	})
}

// countUnderWay returns how many releases are queued or in flight.
func (s *pendingReleases) countUnderWay() (count int) {
	for _, p := range s.byValue {
		if p.isQueuedOrInFlight() {
			count++
		}
	}
	return count
}

// makeAllDue starts all releases afresh, because the node has come back.
func (s *pendingReleases) makeAllDue(now time.Time) {
	for _, p := range s.byValue {
		p.lastUnansweredAt = now
		p.retryDelay = minReleaseRetryDelay
		p.dueAt = now
	}
}
