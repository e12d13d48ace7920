package transport

// This file reports the results of releases to the ledger, and carries out its decisions (R5).

import (
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/ledger"
	"github.com/quorumlock/redlock/quorum"
)

// maxRetriesUnderWay limits the retried releases that are queued or in flight at one time, so that
// other requests do not wait behind thousands of them.
const maxRetriesUnderWay = 4 * maxBatchSize

// followOutcomeLocked carries out the ledger's decision about a release.
func (n *Node) followOutcomeLocked(c *call, outcome ledger.Outcome, now time.Time) {
	if value := c.req.Value; outcome.IsLate && n.options.OnReleasedLate != nil {
		n.callbacks.add(func() { n.options.OnReleasedLate(value) })
	}
	if outcome.MayHaveDeleted {
		n.rememberReleaseLocked(c, now)
	}
	if outcome.Abandoned != nil {
		n.reportAbandonedLocked(outcome.Abandoned, *c.req)
	}
	n.releaseAlarm.ringBy(outcome.RetryAt)
}

// retryReleaseLocked schedules another attempt at a release that got no result.
func (n *Node) retryReleaseLocked(c *call) {
	now := time.Now()
	n.followOutcomeLocked(c, n.ledger.Failed(c.asAttempt(), now), now)
}

// reportAbandonedLocked schedules calls of OnReleaseAbandoned.
func (n *Node) reportAbandonedLocked(err error, releases ...protocol.Request) {
	if n.options.OnReleaseAbandoned == nil {
		return
	}
	for _, release := range releases {
		n.callbacks.add(func() { n.options.OnReleaseAbandoned(release, err) })
	}
}

// handleReleaseTimer retries the releases that are due. It does nothing while the circuit is open;
// makeAllReleasesDueLocked restarts the timer when the circuit closes.
func (n *Node) handleReleaseTimer() {
	n.mu.Lock()
	// Retrying a release may cancel a queued acquire. The caller of that acquire must get its reply.
	defer n.unlockAndRunCallbacks()
	n.releaseAlarm.isRunning = false
	if !n.closed && !n.breaker.IsOpen() {
		n.submitDueReleasesLocked()
	}
}

// submitDueReleasesLocked queues the releases whose retry is due, and sets the timer for the others.
func (n *Node) submitDueReleasesLocked() {
	now := time.Now()
	nextExpiry := n.ledger.ExpireAcquires(now)
	due, nextRetry := n.ledger.StartDue(maxRetriesUnderWay, now)
	for _, release := range due {
		n.submitInternalLocked(release)
	}
	n.releaseAlarm.ringBy(ledger.Earliest(nextExpiry, nextRetry))
}

// makeAllReleasesDueLocked makes all pending releases due at once, when the server is back.
func (n *Node) makeAllReleasesDueLocked() {
	n.scheduleTrimLocked()
	if n.ledger.AcquireCount()+n.ledger.ReleaseCount() > 0 {
		now := time.Now()
		n.ledger.Restart(now)
		n.releaseAlarm.ringBy(now)
	}
}

// withdrawAcquireLocked reports whether the acquire of a value is still queued. If so, it cancels every queued call that
// would set the value, and answers each with ErrWithdrawn.
//
// A renewal that restores a key does not count as an acquire, because the key may hold the value already. A Resume does
// not count either: the release of its old value may be queued too, and must be waited for.
func (n *Node) withdrawAcquireLocked(value string) (withdrawn bool) {
	acquire, isOnlyRequest := n.ledger.CallOf(value)
	if acquire == nil || protocol.IsExtension(acquire.req.Op) || acquire.req.Op == protocol.OpResume || acquire.sent {
		return false
	}
	candidates := n.queues.ordinary
	if isOnlyRequest {
		candidates = []*call{acquire}
	}
	for _, c := range candidates {
		for valueOfCall := range ledger.Values(c.req) {
			if valueOfCall == value && c.maySetKey() && !c.cancelledBeforeSend {
				c.cancelledBeforeSend = true
				n.ledger.Untrack(&c.record, c.req)
				n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrWithdrawn})
			}
		}
	}
	return true
}
