package transport

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/health"
)

// A server stalls when it forks, runs a slow command or gets no CPU. With a stall timeout, the Node waits that out (R7):
//
//   - The batch in flight keeps its connection, since a new one would only add to the server's work. The circuit opens
//     when the batch has had no answer for the stall timeout.
//   - A call outlasts its node timeout only while its protocol.Patience lasts. All other calls fail as they do without
//     a stall timeout, so a node that nobody needs delays nobody.
//   - A connection that a firewall has forgotten is silent too. So after three quarters of the stall timeout, the batch
//     is repeated on a new connection (R6). A release that the first copy has executed is then not confirmed.
//   - A lock that is about to expire cannot wait that long; see ReconnectNow.

// waitsOutStalls reports whether the Node has a stall timeout.
func (n *Node) waitsOutStalls() bool { return n.options.StallTimeout > n.options.Timeout }

// batchTimeout returns how long a batch may go without an answer.
func (n *Node) batchTimeout() time.Duration { return max(n.options.Timeout, n.options.StallTimeout) }

// shortestLease is the shortest TTL that a request has asked for, until that TTL has passed.
type shortestLease struct {
	ttl    time.Duration
	endsAt time.Time
}

// recordLeaseLocked takes note of the TTL that a queued call asks for, if it takes or extends a lock. A lock of up to two
// node timeouts is left out. A new connection would come too late for it, and would cost other locks their replies.
func (n *Node) recordLeaseLocked(c *call) {
	if !c.takesOrExtends() || c.req.TTL <= 2*n.options.Timeout {
		return
	}
	if c.req.TTL <= n.shortestLease.ttl || !c.queuedAt.Before(n.shortestLease.endsAt) {
		n.shortestLease = shortestLease{ttl: c.req.TTL, endsAt: c.queuedAt.Add(c.req.TTL)}
	}
}

// oldConnTimeoutLocked returns how long a batch that is taken now waits on a connection that earlier batches have used.
//
// A lock may have a shorter TTL than its Locker, and then waits for only a third of that. Its renewal may be queued
// behind any batch, so the batch's own requests do not tell how soon a dropped connection must be replaced.
func (n *Node) oldConnTimeoutLocked(now time.Time) time.Duration {
	stallTimeout := n.options.StallTimeout
	if now.Before(n.shortestLease.endsAt) {
		stallTimeout = min(stallTimeout, n.shortestLease.ttl/3)
	}
	return max(n.options.Timeout, stallTimeout*3/4)
}

// batchSilentSinceLocked returns since when the batches in flight have had no answer.
func (n *Node) batchSilentSinceLocked() time.Time {
	return latest(n.timeouts.firstBatchTakenAt, n.timeouts.silentSince)
}

// isBatchSilentLocked reports whether a batch in flight has had no answer for the node timeout.
func (n *Node) isBatchSilentLocked(now time.Time) bool {
	return n.window.oldestUnanswered() != nil && now.Sub(n.batchSilentSinceLocked()) >= n.options.Timeout
}

// stallDeadlineLocked returns when the batch in flight will have had no answer for the stall timeout.
func (n *Node) stallDeadlineLocked() time.Time {
	return n.batchSilentSinceLocked().Add(n.options.StallTimeout)
}

// longSilence returns the silence after which the server is no longer taken to be merely slow. Without a stall timeout,
// that much silence opens the circuit of a busy Node.
func (n *Node) longSilence() time.Duration { return health.FailedBatchesToOpen * n.options.Timeout }

// failsFastFromLocked returns when the batch in flight will have had no answer for longSilence. From then on, a call
// without patience fails at once, as it would with an open circuit. The result is the zero time if there is no batch,
// or no stall timeout.
func (n *Node) failsFastFromLocked() time.Time {
	if !n.waitsOutStalls() || n.window.oldestUnanswered() == nil {
		return time.Time{}
	}
	return n.batchSilentSinceLocked().Add(n.longSilence())
}

// failsFastLocked reports whether the time that failsFastFromLocked returns has come.
func (n *Node) failsFastLocked(now time.Time) bool {
	from := n.failsFastFromLocked()
	return !from.IsZero() && !now.Before(from)
}

// patienceOf returns the Patience of a call, or nil if it has none or the Node has no stall timeout.
func (n *Node) patienceOf(c *call) *protocol.Patience {
	if !n.waitsOutStalls() {
		return nil
	}
	return protocol.PatienceOf(c.req)
}

// isSilence reports whether an error says that the server has not answered in time.
func isSilence(err error) bool {
	if err == nil {
		return false
	}
	explained, _ := nodeerror.Explain(err)
	return errors.Is(explained, nodeerror.ErrTimeout)
}

// recoverFromStallLocked acts on a batch whose answer took more than a node timeout. It repeats the pending releases at
// once, since the server may just have executed acquires that were given up (R5).
//
// The server may have been frozen, and replaced meanwhile. Its votes on this batch count, because their validity runs
// from when they were asked for. But after a long silence, further requests need a new handshake (R18). A shorter
// silence leaves no time for a failover, and the handshakes of many clients would only cause the next stall.
//
// silence is the longest round trip of the batch. The clock of the node timeout would hide a freeze: a further round trip
// restarts it, and so does a late timer.
func (n *Node) recoverFromStallLocked(silence time.Duration) {
	if !n.waitsOutStalls() || silence <= n.options.Timeout {
		return
	}
	n.makeAllReleasesDueLocked()
	mayBeReplaced := n.server.MayFailOverLocked()
	if mayBeReplaced && silence >= n.longSilence() {
		n.window.mustReconnect = true
		// A member of a cluster tells on the same socket whether it is still the master. Any other node needs a new
		// socket, because only a dial leads to the new master.
		n.window.connIsUnusable = n.window.connIsUnusable || !n.facts.IsHashSlot()
	}
}

// discountStall shortens the placeholder of a MinHold by the time for which its request has waited for a silent node.
// Otherwise the name would stay taken for that much longer. It may be called again, and takes no time off twice.
func (n *Node) discountStall(c *call) {
	if c.req.Op != protocol.OpExpire {
		return
	}
	waited := time.Since(c.queuedAt)
	if waited <= n.options.Timeout {
		return
	}
	req := c.ownRequest()
	req.Live = max(req.Live+c.stallDiscount-waited, time.Millisecond)
	c.stallDiscount = waited
}

// latest returns the later of two times.
func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// earliest returns the earlier of two times. A zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
