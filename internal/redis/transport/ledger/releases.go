package ledger

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxAcquireDelay is how late an unanswered acquire is expected to arrive at most: TCP gives up after about this
// time. Without this bound, the release of a long lock would be retried for days.
const maxAcquireDelay = 15 * time.Minute

// ErrFull is why a release is abandoned for which the Ledger has no room.
var ErrFull = errors.New("too many releases wait to be repeated on it")

// Attempt is one attempt of a release.
type Attempt struct {
	Req *protocol.Request
	// PlaceholderEnd is when the name is to become free, if the request is an Expire.
	PlaceholderEnd time.Time
	// IsSent says that it may have reached the server, and IsAwaited that a sender still waits for its reply.
	IsSent, IsAwaited bool
}

// Outcome is what follows from an Attempt.
type Outcome struct {
	// Vote is the one for the sender.
	Vote quorum.Vote
	// IsLate says that the server has confirmed a release whose sender has been told that it failed.
	IsLate bool
	// MayHaveDeleted says that the value is gone, perhaps by this release; see Remember.
	MayHaveDeleted bool
	// RetryAt is when to call StartDue, or the zero time.
	RetryAt time.Time
	// Abandoned is why the release is given up although the node may have its value, or nil.
	Abandoned error
}

// Failed schedules another attempt of a release that got no result.
func (l *Ledger[C]) Failed(attempt Attempt, now time.Time) Outcome {
	p := l.pending[attempt.Req.Value]
	if p == nil {
		p = l.add(attempt)
	}
	if p == nil {
		delete(l.unconfirmed, attempt.Req.Value) // The release is dropped, so nothing else would remove this entry.
		return Outcome{Vote: quorum.Unknown, Abandoned: ErrFull}
	}
	p.replaceExpireIfReleased(attempt.Req.Op)
	p.mayHaveSucceeded = p.mayHaveSucceeded || attempt.IsSent
	p.lastUnansweredAt = now
	p.backOff(now)
	return Outcome{Vote: quorum.Unknown, RetryAt: p.dueAt}
}

// Answered decides whether an answered release has to be sent again. isPermanent says that the reply's error will stay.
func (l *Ledger[C]) Answered(attempt Attempt, reply *protocol.Reply, isPermanent bool, now time.Time) Outcome {
	req := attempt.Req
	p := l.pending[req.Value]
	if p != nil {
		p.replaceExpireIfReleased(req.Op)
	}
	hasFailedBefore := p != nil || !attempt.IsAwaited
	out := Outcome{Vote: reply.Vote, IsLate: hasFailedBefore && reply.Vote != quorum.Unknown}
	acquire := l.unconfirmed[req.Value]
	// While the acquire is unanswered, the release stays pending anyway.
	mayHaveDeletedEarlier := reply.Vote == quorum.Refused && hasFailedBefore && acquire == nil
	out.MayHaveDeleted = reply.Vote == quorum.Granted || mayHaveDeletedEarlier
	needsRetry := false
	switch {
	case reply.Vote == quorum.Unknown:
		needsRetry = !isPermanent // The server may be loading, busy, or out of memory.
	case reply.Vote == quorum.Refused && acquire != nil:
		needsRetry = true // The acquire may still take effect.
	case reply.Vote == quorum.Granted && acquire != nil && acquire.otherRequestMaySetValue && !acquire.gaveUpWaitingAt.IsZero():
		needsRetry = true // One of two acquires took effect, and the other still may.
	case reply.Vote == quorum.Refused && p != nil && p.mayHaveSucceeded:
		out.Vote = quorum.Granted // An earlier, unanswered attempt has deleted the value.
	}
	if needsRetry && p == nil {
		p = l.add(attempt)
		if p != nil && acquire != nil {
			p.lastUnansweredAt = acquire.gaveUpWaitingAt
		} else if p != nil {
			p.lastUnansweredAt = now
		}
	}
	retryFor := min(req.TTL, maxAcquireDelay)
	if reply.Vote == quorum.Unknown {
		retryFor = req.TTL // The node has not looked at the key, which may live that long.
	}
	switch {
	case needsRetry && p == nil:
		out.Abandoned = ErrFull
	case needsRetry && now.Before(p.lastUnansweredAt.Add(retryFor)):
		p.backOff(now)
		out.RetryAt = p.dueAt
		return out
	case !needsRetry && reply.Vote == quorum.Unknown:
		out.Abandoned = reply.Err
	}
	delete(l.pending, req.Value)
	if acquire != nil {
		delete(l.unconfirmed, req.Value)
	}
	return out
}

// StartDue returns the releases to send now, so that at most limit are under way, and when to ask again, if at all.
func (l *Ledger[C]) StartDue(limit int, now time.Time) (due []protocol.Request, next time.Time) {
	underWay := l.countUnderWay()
	for _, p := range l.oldestFirst() {
		switch {
		case p.isQueuedOrInFlight():
			// Its reply decides whether there is another attempt.
		case underWay >= limit:
			next = earliest(next, now.Add(minReleaseRetryDelay/5))
		case p.dueAt.After(now):
			next = earliest(next, p.dueAt)
		default:
			underWay++
			due = append(due, p.startAttempt(now))
		}
	}
	return due, next
}

// StartAll is StartDue for all releases that are not under way, whenever they are due.
func (l *Ledger[C]) StartAll(now time.Time) (started []protocol.Request) {
	for _, p := range l.oldestFirst() {
		if !p.isQueuedOrInFlight() {
			started = append(started, p.startAttempt(now))
		}
	}
	return started
}

// AbandonAll forgets the pending releases with their acquires, and returns the former.
func (l *Ledger[C]) AbandonAll(now time.Time) (abandoned []protocol.Request) {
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
