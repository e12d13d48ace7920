package transport

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxQueueForRepairs is the length of the queue above which a renewal gives up its repair. A repair
// would have to wait in the queue, while a plain renewal goes first. The next renewal can repair.
const maxQueueForRepairs = 8 * maxBatchSize

var errScanOfCluster = errors.New("the keys of a Redis Cluster cannot be listed: they are on several servers")

// Send queues a request and returns. It calls onReply exactly once, possibly before it returns.
func (n *Node) Send(req protocol.Request, onReply func(protocol.Reply)) {
	c := newCall(req, onReply)
	n.mu.Lock()
	n.submitLocked(c)
	n.unlockAndDeliver()
}

// submitLocked queues a call, or answers it at once if it need not or cannot be sent.
func (n *Node) submitLocked(c *call) {
	op := c.req.Op
	switch {
	case n.closed:
		n.rejectLocked(c, nodeerror.ErrClosed, false)
		return
	case protocol.IsRelease(op) && op != protocol.OpExpire && n.isAcquireUnsentLocked(c.req.Value):
		// The release and its unsent acquire cancel each other. An Expire must be sent all the same,
		// because its grant says that the node keeps the name taken.
		n.withdrawAcquireLocked(c.req.Value)
		n.replyLocked(c, protocol.Reply{Vote: quorum.Granted})
		c.recycle()
		return
	case op == protocol.OpScan && n.target.Cluster:
		n.rejectLocked(c, errScanOfCluster, true)
		return
	case n.breaker.open:
		n.rejectLocked(c, n.breaker.rejection, n.breaker.permanent)
		return
	}
	if len(n.queue) > maxQueueForRepairs {
		c.req.Repair = false
	}
	n.trackAcquireLocked(c)
	if c.maySetKey() || op == protocol.OpPoll {
		n.inUse.Store(true)
	}
	// Preparing writes to the request, which the worker and the timeout timer later read concurrently.
	protocol.EnsurePrepared(&c.req)
	n.enqueueLocked(c)
	n.armTimeoutLocked(c.queuedAt.Add(n.options.Timeout))
	n.startWorkerLocked()
}

// submitInternalLocked queues a request of the Node itself. Nobody waits for its reply, on which
// finishBatchLocked acts.
func (n *Node) submitInternalLocked(req protocol.Request) { n.submitLocked(&call{req: req}) }

// enqueueLocked appends a call to one of the two queues. A renewal must not wait behind a long
// queue, or its lock would be lost. But it must not overtake the request that sets its value either,
// and a repair must stay ahead of its release.
func (n *Node) enqueueLocked(c *call) {
	c.queuedAt = time.Now()
	acquire := n.unconfirmedAcquires[c.req.Value]
	mayOvertake := c.req.Op == protocol.OpExtend && !c.req.Repair && (acquire == nil || acquire.sent)
	isBacklogged := len(n.queue) >= maxBatchSize || len(n.priorityQueue) > 0
	if mayOvertake && isBacklogged {
		n.priorityQueue = append(n.priorityQueue, c)
	} else {
		n.queue = append(n.queue, c)
	}
}

// rejectLocked answers a call with an error, without sending it. A release is still retried later.
func (n *Node) rejectLocked(c *call, err error, permanent bool) {
	if protocol.IsRelease(c.req.Op) && !n.closed {
		n.retryReleaseLocked(c.req, false)
	}
	n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Err: err, Permanent: permanent})
}

// trackAcquireLocked records the values that a call may set, so that their releases can tell
// whether the call may still take effect.
func (n *Node) trackAcquireLocked(c *call) {
	c.duplicated = c.req.Op == protocol.OpExtend // The key may hold the value of a repair already.
	for value := range c.valuesToSet {
		if earlier := n.unconfirmedAcquires[value]; earlier != nil {
			earlier.duplicated = true
			c.duplicated = true
		} else {
			n.unconfirmedAcquires[value] = c
		}
	}
}

// untrackAcquireLocked forgets a call that can no longer set its values. Another call with one of
// these values stays tracked.
func (n *Node) untrackAcquireLocked(c *call) {
	for value := range c.valuesToSet {
		if n.unconfirmedAcquires[value] == c {
			delete(n.unconfirmedAcquires, value)
		}
	}
}

// isAcquireUnsentLocked reports whether the acquire of a value is still in the queue. A repair does
// not count, because the key may hold its value already. Nor does a Resume, because the release of
// the old value may be in the queue too, and has to be waited for.
func (n *Node) isAcquireUnsentLocked(value string) bool {
	acquire := n.unconfirmedAcquires[value]
	return acquire != nil && acquire.req.Op != protocol.OpExtend && acquire.req.Op != protocol.OpResume && !acquire.sent
}

// withdrawAcquireLocked answers the queued acquire of a value and its duplicates, so that they are not sent.
func (n *Node) withdrawAcquireLocked(value string) {
	candidates := []*call{n.unconfirmedAcquires[value]}
	if candidates[0].duplicated {
		candidates = n.queue
	}
	for _, c := range candidates {
		for valueToSet := range c.valuesToSet {
			if valueToSet == value && !c.withdrawn {
				c.withdrawn = true
				n.untrackAcquireLocked(c)
				n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrWithdrawn})
			}
		}
	}
	delete(n.unconfirmedAcquires, value)
}
