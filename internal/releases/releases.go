// Package releases keeps the releases that one node has to be sent again (R5). Package transport decides which those
// are, and sends them.
package releases

import (
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// MinRetryDelay is the pause before a release is first tried again. It doubles
	// with each further try.
	MinRetryDelay = 250 * time.Millisecond
	// maxRetryDelay is the longest pause between two tries of a release.
	maxRetryDelay = 2 * time.Second
	// MaxPending limits the releases that wait to be retried. Further ones are abandoned.
	MaxPending = 16384
)

// Set has the pending releases of one node. It is not safe for concurrent use.
type Set struct {
	// PendingByValue holds the releases by their value.
	PendingByValue map[string]*Pending
	// lastSequenceNumber is the serial number of the newest release.
	lastSequenceNumber int
}

// NewSet makes an empty Set.
func NewSet() Set { return Set{PendingByValue: make(map[string]*Pending)} }

// Pending is a release that has to be sent again, for one of two reasons.
//
// If the release itself was not answered, it is retried until it is. If the release found nothing
// but its acquire was never answered, that acquire may still lie in a socket buffer of a stopped
// server, or be sent again by TCP. It would then take effect after the release, with its whole TTL.
// So the release is retried until a TTL, or at most 15 minutes, has passed since the node last failed to reply.
type Pending struct {
	req protocol.Request
	// placeholderEnd is set for an Expire, which keeps the name taken for the rest of a MinHold. It is the time
	// at which the name becomes free.
	placeholderEnd time.Time
	// MayHaveSucceeded is true if an earlier try was sent but not answered. If the next try finds the value gone,
	// the earlier try is taken to have deleted it.
	MayHaveSucceeded bool
	// LastUnansweredAt is when the node last failed to reply to a request about this value.
	LastUnansweredAt time.Time
	// retryDelay is the pause that follows if the next try fails too.
	retryDelay time.Duration
	// DueAt is the time of the next try. It is zero while a try is queued or in flight.
	DueAt time.Time
	// sequenceNumber numbers the pending releases from the oldest to the newest.
	sequenceNumber int
}

// IsQueuedOrInFlight reports whether a try is under way.
func (p *Pending) IsQueuedOrInFlight() bool { return p.DueAt.IsZero() }

// KeyExpiresBy returns when the key is gone without the release, unless the server executes an old acquire late.
func (p *Pending) KeyExpiresBy() time.Time { return p.LastUnansweredAt.Add(p.req.TTL) }

// StartTry marks the release as under way, and returns the request to send. An Expire keeps the name taken for a
// while, so its duration is cut to the time that remains.
func (p *Pending) StartTry() protocol.Request {
	p.DueAt = time.Time{}
	if p.req.Op != protocol.OpExpire {
		return p.req
	}
	expire := protocol.ExpireOf(&p.req)
	expire.PlaceholderTTL = min(expire.PlaceholderTTL, max(time.Until(p.placeholderEnd), time.Millisecond))
	req := expire.Request()
	protocol.ReusePrepared(&req, &p.req)
	return req
}

// ReplaceExpireIfReleased updates a pending release when the same value is released again. A Release replaces a pending
// Expire, because the caller no longer wants the name to stay taken.
func (p *Pending) ReplaceExpireIfReleased(later protocol.Op) {
	if p.req.Op == protocol.OpExpire && later == protocol.OpRelease {
		p.req.Op = protocol.OpRelease
	}
}

// BackOff sets the time of the next try, after one has failed.
func (p *Pending) BackOff(now time.Time) {
	p.DueAt = now.Add(p.retryDelay)
	p.retryDelay = min(2*p.retryDelay, maxRetryDelay)
}

// Add makes a release pending. It returns nil if too many are pending already.
func (s *Set) Add(req protocol.Request) *Pending {
	limit := MaxPending
	if req.TTL > time.Minute {
		limit *= 2 // The releases of short locks must not crowd out one whose key would block its name for long.
	}
	if len(s.PendingByValue) >= limit {
		return nil
	}
	req.Decided = nil
	protocol.SetPatience(&req, nil)
	if req.Op == protocol.OpPass {
		req.Op = protocol.OpRelease // No hand-over now: the next waiter is notified by other nodes, or polls.
	}
	s.lastSequenceNumber++
	p := &Pending{req: req, retryDelay: MinRetryDelay, sequenceNumber: s.lastSequenceNumber}
	if req.Op == protocol.OpExpire {
		p.placeholderEnd = time.Now().Add(protocol.ExpireOf(&req).PlaceholderTTL)
	}
	s.PendingByValue[req.Value] = p
	return p
}

// OldestFirst returns all pending releases.
func (s *Set) OldestFirst() []*Pending {
	return slices.SortedFunc(maps.Values(s.PendingByValue), func(a, b *Pending) int {
		return a.sequenceNumber - b.sequenceNumber
	})
}

// CountUnderWay returns how many releases are queued or in flight.
func (s *Set) CountUnderWay() (count int) {
	for _, p := range s.PendingByValue {
		if p.IsQueuedOrInFlight() {
			count++
		}
	}
	return count
}

// MakeAllDue starts all releases afresh, because the node has come back.
func (s *Set) MakeAllDue(now time.Time) {
	for _, p := range s.PendingByValue {
		p.LastUnansweredAt = now
		p.retryDelay = MinRetryDelay
		p.DueAt = now
	}
}
