package transport

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

const (
	// minRetryDelay is the pause before a release is first tried again. It doubles
	// with each further try.
	minRetryDelay = 250 * time.Millisecond
	// maxRetryDelay is the longest pause between two tries of a release.
	maxRetryDelay = 2 * time.Second
	// maxAcquireDelay is how late an unanswered acquire is expected to arrive at most: TCP gives up after about this
	// time. Without this bound, the release of a long lock would be retried for days.
	maxAcquireDelay = 15 * time.Minute
	// maxPendingReleases limits the releases that wait to be retried. Further keys are left to expire.
	maxPendingReleases = 16384
	// maxRetriesUnderWay limits the retried releases that are queued or in flight at one time, so that
	// other requests do not wait behind thousands of them.
	maxRetriesUnderWay = 4 * maxBatchSize
)

// releaseRetries holds the releases that have to be sent again (R5).
type releaseRetries struct {
	// pendingByValue holds the releases by their value.
	pendingByValue map[string]*pendingRelease
	// lastSequenceNumber is the serial number of the newest pendingRelease.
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
// So the release is retried until a TTL, or maxAcquireDelay, has passed since the node last failed to reply.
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

func (p *pendingRelease) isQueuedOrInFlight() bool { return p.dueAt.IsZero() }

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

// add makes a release pending. It returns nil if too many are pending already.
func (r *releaseRetries) add(req protocol.Request) *pendingRelease {
	limit := maxPendingReleases
	if req.TTL > time.Minute {
		limit *= 2 // The releases of short locks must not crowd out one whose key would block its name for long.
	}
	if len(r.pendingByValue) >= limit {
		return nil
	}
	req.Decided = nil
	if req.Op == protocol.OpPass {
		req.Op = protocol.OpRelease // No hand-over now: the next waiter is notified by other nodes, or polls.
	}
	r.lastSequenceNumber++
	p := &pendingRelease{req: req, retryDelay: minRetryDelay, sequenceNumber: r.lastSequenceNumber}
	if req.Op == protocol.OpExpire {
		p.placeholderEnd = time.Now().Add(protocol.ExpireOf(&req).PlaceholderTTL)
	}
	r.pendingByValue[req.Value] = p
	return p
}

func (r *releaseRetries) oldestFirst() []*pendingRelease {
	return slices.SortedFunc(maps.Values(r.pendingByValue), func(a, b *pendingRelease) int {
		return a.sequenceNumber - b.sequenceNumber
	})
}

// retryReleaseLocked schedules another try of a release that got no result. wasSent says that the
// server may have executed the release.
func (n *Node) retryReleaseLocked(req protocol.Request, wasSent bool) {
	now := time.Now()
	p := n.releases.pendingByValue[req.Value]
	if p == nil {
		p = n.releases.add(req)
	}
	if p == nil {
		delete(n.unconfirmedAcquires, req.Value) // The release is dropped, so nothing else would remove this entry.
		return
	}
	p.replaceExpireIfReleased(req.Op)
	p.mayHaveSucceeded = p.mayHaveSucceeded || wasSent
	p.lastUnansweredAt = now
	n.scheduleRetryLocked(p, now)
}

func (n *Node) scheduleRetryLocked(p *pendingRelease, now time.Time) {
	p.dueAt = now.Add(p.retryDelay)
	p.retryDelay = min(2*p.retryDelay, maxRetryDelay)
	n.armReleaseTimerLocked(p.dueAt)
}

// handleReleaseReplyLocked decides whether an answered release has to be sent again. It returns the
// reply for the caller.
func (n *Node) handleReleaseReplyLocked(req protocol.Request, reply protocol.Reply, now time.Time) protocol.Reply {
	p := n.releases.pendingByValue[req.Value]
	if p != nil {
		p.replaceExpireIfReleased(req.Op)
	}
	acquire := n.unconfirmedAcquires[req.Value]
	needsRetry := false
	switch {
	case reply.Vote == quorum.Unknown:
		needsRetry = !n.isPermanent(&reply) // The server may be loading, busy, or out of memory.
	case reply.Vote == quorum.Refused && acquire != nil:
		needsRetry = true // The acquire may still take effect.
	case reply.Vote == quorum.Granted && acquire != nil && acquire.otherRequestMaySetValue && !acquire.gaveUpWaitingAt.IsZero():
		needsRetry = true // One of two acquires took effect, and the other still may.
	case reply.Vote == quorum.Refused && p != nil && p.mayHaveSucceeded:
		reply.Vote = quorum.Granted // An earlier, unanswered try has deleted the value.
	}
	if needsRetry && p == nil {
		p = n.releases.add(req)
		if p != nil && acquire != nil {
			p.lastUnansweredAt = acquire.gaveUpWaitingAt
		} else if p != nil {
			p.lastUnansweredAt = now
		}
	}
	if needsRetry && p != nil && now.Before(p.lastUnansweredAt.Add(min(req.TTL, maxAcquireDelay))) {
		n.scheduleRetryLocked(p, now)
		return reply
	}
	delete(n.releases.pendingByValue, req.Value)
	delete(n.unconfirmedAcquires, req.Value)
	return reply
}

// Flush retries all pending releases now. It waits until each was answered or has failed again, or
// until ctx ends. It sends nothing while the circuit is open.
func (n *Node) Flush(ctx context.Context) {
	n.mu.Lock()
	replied := make(chan struct{}, len(n.releases.pendingByValue))
	sentCount := 0
	for _, p := range n.releases.oldestFirst() {
		if !n.closed && !n.breaker.Open && !p.isQueuedOrInFlight() {
			sentCount++
			n.submitLocked(&call{req: p.startTry(), onReply: func(protocol.Reply) { replied <- struct{}{} }})
		}
	}
	n.unlockAndRunCallbacks()
	for range sentCount {
		select {
		case <-replied:
		case <-ctx.Done():
			return
		}
	}
}

// armReleaseTimerLocked makes sure that handleReleaseTimer runs no later than the given time.
func (n *Node) armReleaseTimerLocked(at time.Time) {
	r := &n.releases
	switch {
	case r.timer == nil:
		r.timer = time.AfterFunc(time.Until(at), n.handleReleaseTimer)
	case r.timerAt.IsZero() || at.Before(r.timerAt):
		r.timer.Reset(time.Until(at))
	default:
		return
	}
	r.timerAt = at
}

// handleReleaseTimer retries the releases that are due. It does nothing while the circuit is open;
// makeAllReleasesDueLocked restarts the timer when the circuit closes.
func (n *Node) handleReleaseTimer() {
	n.mu.Lock()
	// Retrying a release may cancel a queued acquire. The caller of that acquire must get its reply.
	defer n.unlockAndRunCallbacks()
	n.releases.timerAt = time.Time{}
	if n.closed || n.breaker.Open {
		return
	}
	now := time.Now()
	nextExpiry := n.untrackExpiredAcquiresLocked(now)
	nextRetry := n.retryDueReleasesLocked(now)
	if next := earliest(nextExpiry, nextRetry); !next.IsZero() {
		n.armReleaseTimerLocked(next)
	}
}

// untrackExpiredAcquiresLocked forgets unanswered acquires whose TTL has passed and that have no pending release,
// as after a Detach. It returns when the next such acquire expires, or the zero time.
func (n *Node) untrackExpiredAcquiresLocked(now time.Time) (next time.Time) {
	for value, c := range n.unconfirmedAcquires {
		if c.gaveUpWaitingAt.IsZero() || n.releases.pendingByValue[value] != nil {
			continue
		}
		if expiry := c.gaveUpWaitingAt.Add(c.req.TTL); expiry.After(now) {
			next = earliest(next, expiry)
		} else {
			delete(n.unconfirmedAcquires, value)
		}
	}
	return next
}

// retryDueReleasesLocked queues the releases that are due, as far as maxRetriesUnderWay allows. It
// returns when to try the next one, or the zero time.
func (n *Node) retryDueReleasesLocked(now time.Time) (next time.Time) {
	underWay := 0
	for _, p := range n.releases.pendingByValue {
		if p.isQueuedOrInFlight() {
			underWay++
		}
	}
	for _, p := range n.releases.oldestFirst() {
		switch {
		case p.isQueuedOrInFlight():
			// Its reply decides whether there is another try.
		case underWay >= maxRetriesUnderWay:
			next = earliest(next, now.Add(minRetryDelay/5))
		case p.dueAt.After(now):
			next = earliest(next, p.dueAt)
		default:
			underWay++
			n.submitInternalLocked(p.startTry())
		}
	}
	return next
}

// earliest returns the earlier of two times. A zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// makeAllReleasesDueLocked makes all pending releases due at once, after the circuit has closed. The server may
// execute an old, unanswered acquire only now, so the TTLs of those acquires are counted from now.
func (n *Node) makeAllReleasesDueLocked() {
	if len(n.releases.pendingByValue)+len(n.unconfirmedAcquires) == 0 {
		return
	}
	now := time.Now()
	for _, c := range n.unconfirmedAcquires {
		if !c.gaveUpWaitingAt.IsZero() {
			c.gaveUpWaitingAt = now
		}
	}
	for _, p := range n.releases.pendingByValue {
		p.lastUnansweredAt = now
		p.retryDelay = minRetryDelay
		p.dueAt = now
	}
	n.armReleaseTimerLocked(now)
}
