package ledger

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxAcquireDelay is the longest time that an unanswered acquire is expected to take to reach the server: TCP stops
// retransmitting after about this time. Without this bound, the release of a long lock would be retried for days.
const maxAcquireDelay = 15 * time.Minute

// Attempt describes one attempt to release a lock, either the first or a retry.
type Attempt struct {
	// Req is a Release, a Handoff or an Expire. The Ledger does not modify it.
	Req *protocol.Request
	// PlaceholderEnd is used only for an Expire, which replaces the lock value with a placeholder for the rest of a
	// MinHold. It is the time at which the placeholder should expire.
	PlaceholderEnd time.Time
	// IsSent is true if the request may have reached the server.
	IsSent bool
	// IsAwaited is true if the sender is still waiting for the reply, so it has not been told of a timeout.
	IsAwaited bool
}

// Outcome tells the caller what to do after an [Attempt].
type Outcome struct {
	// Vote is the vote to report to the sender. A refusal becomes a grant if an earlier, unanswered attempt is assumed
	// to have deleted the key.
	Vote quorum.Vote
	// IsLate is true if the server has confirmed a release that was already pending, or is no longer awaited.
	IsLate bool
	// MayHaveDeleted is true if this attempt, an earlier one or a replacement may have deleted the value. If a failover
	// could undo the deletion, the caller should pass the attempt to [Ledger.Remember].
	MayHaveDeleted bool
	// RetryAt is the time at which to call [Ledger.StartDue]. It is zero if no retry was scheduled.
	RetryAt time.Time
	// Abandoned, if not nil, is the reason why the release will not be retried although the key may still exist.
	Abandoned error
}

// Failed records that a release could not be sent or got no reply. It schedules a retry unless the Ledger is full.
func (l *Ledger[C]) Failed(attempt Attempt, now time.Time) Outcome {
	p := l.pending[attempt.Req.Value]
	if p == nil {
		p = l.add(attempt)
	}
	if p == nil {
		delete(l.unconfirmed, attempt.Req.Value) // The release is dropped, so nothing else would remove this record.
		return Outcome{Vote: quorum.Unknown, Abandoned: ErrFull}
	}
	p.replaceExpireIfReleased(attempt.Req.Op)
	p.mayHaveSucceeded = p.mayHaveSucceeded || attempt.IsSent
	p.lastUnansweredAt = now
	p.backOff(now)
	return Outcome{Vote: quorum.Unknown, RetryAt: p.dueAt}
}

// Answered records the server's reply to a release. isPermanent is true if the reply has an error that a retry would
// not resolve.
//
// Answered schedules a retry after a temporary error, and while an unconfirmed acquire may still set the value. Retries
// end when the TTL of the request has passed; a late acquire is expected for at most 15 minutes. If no retry is
// scheduled, both the release and the acquire are removed.
func (l *Ledger[C]) Answered(attempt Attempt, reply *protocol.Reply, isPermanent bool, now time.Time) Outcome {
	req := attempt.Req
	p := l.pending[req.Value]
	if p != nil {
		p.replaceExpireIfReleased(req.Op)
	}
	hasFailedBefore := p != nil || !attempt.IsAwaited
	outcome := Outcome{Vote: reply.Vote, IsLate: hasFailedBefore && reply.Vote != quorum.Unknown}
	acquire := l.unconfirmed[req.Value]
	// While the acquire is unanswered, the release stays pending anyway.
	mayHaveDeletedEarlier := reply.Vote == quorum.Refused && hasFailedBefore && acquire == nil
	wasReplaced := reply.Vote == quorum.Refused && req.HasReplacedValue
	outcome.MayHaveDeleted = reply.Vote == quorum.Granted || mayHaveDeletedEarlier || wasReplaced
	needsRetry := false
	switch {
	case reply.Vote == quorum.Unknown:
		needsRetry = !isPermanent // The server may be loading, busy, or out of memory.
	case reply.Vote == quorum.Refused && acquire != nil:
		needsRetry = true // The acquire may still take effect.
	case reply.Vote == quorum.Granted && acquire != nil && acquire.otherRequestMaySetValue && !acquire.gaveUpWaitingAt.IsZero():
		needsRetry = true // One of two acquires took effect, and the other still may.
	case reply.Vote == quorum.Refused && p != nil && p.mayHaveSucceeded:
		outcome.Vote = quorum.Granted // An earlier, unanswered attempt has deleted the value.
	}
	if needsRetry && p == nil {
		p = l.add(attempt)
		if p != nil && reply.Vote == quorum.Unknown {
			p.lastUnansweredAt = now // The key may have its full TTL left.
		} else if p != nil {
			p.lastUnansweredAt = acquire.gaveUpWaitingAt // Only an unconfirmed acquire causes a retry without an error.
		}
	}
	retryFor := min(req.TTL, maxAcquireDelay)
	if reply.Vote == quorum.Unknown {
		retryFor = req.TTL // The node has not looked at the key, which may live that long.
	}
	switch {
	case needsRetry && p == nil:
		outcome.Abandoned = ErrFull
	case needsRetry && now.Before(p.lastUnansweredAt.Add(retryFor)):
		p.backOff(now)
		outcome.RetryAt = p.dueAt
		return outcome
	case !needsRetry && reply.Vote == quorum.Unknown:
		outcome.Abandoned = reply.Err
	}
	delete(l.pending, req.Value)
	if acquire != nil {
		delete(l.unconfirmed, req.Value)
	}
	return outcome
}
