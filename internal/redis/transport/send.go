package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/ledger"
	"github.com/quorumlock/redlock/quorum"
)

// maxQueueLengthToRestoreKeys is the queue length above which a renewal no longer restores a missing key. Such a repair
// would have to wait in the queue, whereas a plain renewal skips it. A later renewal can restore the key.
const maxQueueLengthToRestoreKeys = 8 * maxBatchSize

// Send queues a request and returns. It calls onReply exactly once, possibly before it returns. It blocks
// only if the request allows a direct send, and then for at most driver.DirectWait.
func (n *Node) Send(req protocol.Request, onReply func(protocol.Reply)) {
	protocol.EnsurePrepared(&req)
	n.SendShared(&req, n.monotonicNow(), replyFunc(onReply), 0)
}

// SendShared is Send for a request that is prepared and never changes, so that several nodes can share it. now is the
// time of the call, from which its node timeout runs.
func (n *Node) SendShared(req *protocol.Request, now time.Time, handler protocol.ReplyHandler, nodeIndex int) {
	n.mu.Lock()
	c := n.spareCalls.get()
	c.req = req
	c.queuedAt = now
	c.handler = handler
	c.nodeIndex = nodeIndex
	if req.AllowsDirectSend {
		if conn := n.connForDirectSendLocked(); conn != nil {
			n.sendDirectly(conn, c)
			return
		}
	}
	n.submitLocked(c)
	n.unlockAndRunCallbacks()
}

// submitLocked queues a call, or answers it at once if it need not or cannot be sent.
func (n *Node) submitLocked(c *call) {
	op := c.req.Op
	if n.closed {
		n.rejectLocked(c, nodeerror.ErrClosed, false)
		return
	}
	// An Expire withdraws nothing, because its success must mean that the node has stored the placeholder.
	if protocol.IsRelease(op) && op != protocol.OpExpire {
		withdrawn := n.withdrawAcquireLocked(c.req.Value)
		// A withdrawn acquire needs no release. A retry is still sent, because an earlier acquire may have set the value.
		if withdrawn && !n.ledger.HasPendingRelease(c.req.Value) {
			n.replyLocked(c, protocol.Reply{Vote: quorum.Granted})
			n.spareCalls.recycle(c)
			return
		}
	}
	if n.staysOpenLocked() {
		n.rejectLocked(c, n.breaker.Err(), n.breaker.IsPermanent())
		return
	}
	if err := n.facts.LayoutConflict(c.req); err != nil {
		n.rejectLocked(c, err, true)
		return
	}
	if c.req.Repair && len(n.queues.ordinary) > maxQueueLengthToRestoreKeys {
		c.ownRequest().Repair = false
	}
	n.ledger.Track(&c.record, c.req, c)
	if c.maySetKey() || op == protocol.OpPoll {
		n.server.RecordUseForLocks()
	}
	n.enqueueLocked(c)
	n.deadlines.recordTTL(c)
	n.wakeLocked()
	n.startWorkerLocked()
}

// submitInternalLocked queues a request that the Node makes for itself. It has no reply callback;
// finishBatchLocked acts on the result.
func (n *Node) submitInternalLocked(req protocol.Request) {
	protocol.EnsurePrepared(&req)
	n.submitLocked(&call{req: &req, queuedAt: n.monotonicNow()})
}

// enqueueLocked queues a call, and makes sure that it can time out.
func (n *Node) enqueueLocked(c *call) {
	hasPriority := n.queues.needsPriority(c) && n.mayOvertakeLocked(c)
	if needsAlarm := n.queues.push(c, hasPriority); needsAlarm {
		n.deadlines.alarm.ringBy(n.deadlines.withoutStallTimeout(n.window, c.queuedAt))
	}
}

// mayOvertakeLocked reports whether a call is a renewal that may go before queued calls. It must not overtake the
// acquire of its own lock. And if it may restore a missing key, it must keep its order with the lock's release.
func (n *Node) mayOvertakeLocked(c *call) bool {
	if !protocol.IsExtension(c.req.Op) || c.req.Repair {
		return false
	}
	for value := range ledger.Values(c.req) {
		if acquire, _ := n.ledger.CallOf(value); acquire != nil && !acquire.sent {
			return false
		}
	}
	return true
}

// rejectLocked answers a call with an error, without sending it. A release is still retried later.
func (n *Node) rejectLocked(c *call, err error, permanent bool) {
	if protocol.IsRelease(c.req.Op) && !n.closed {
		n.retryReleaseLocked(c)
	}
	n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Err: err, Permanent: permanent})
}
