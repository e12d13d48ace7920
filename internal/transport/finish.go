package transport

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/wire"
	"github.com/quorumlock/redlock/quorum"
)

var errServerChanged = errors.New("the server has changed while the request waited")

// finishBatchLocked answers the calls in flight. results is nil if the batch was not sent, and
// connErr is the error of the connection.
func (n *Node) finishBatchLocked(results []wire.Result, connErr error) {
	now := time.Now()
	batch := n.inFlight
	n.inFlight = nil
	n.markWrittenLocked()
	n.socketWrite.writeImminent = true // The worker turns to the queued calls next.
	for i, c := range batch {
		switch {
		case results == nil:
			c.sent = false
			err, permanent := n.explainError(connErr)
			n.failCallLocked(c, err, permanent, now)
		case !wire.HasResult(results[i]):
			err, permanent := n.explainError(cmp.Or(connErr, results[i].Err))
			n.failCallLocked(c, err, permanent, now)
		case wire.IsInfo(c.req.Op):
			n.handleEvictionInfoLocked(c.req.Op, results[i])
			c.recycle()
		default:
			n.handleResultLocked(c, results[i], now)
		}
	}
	if connErr != nil {
		n.recordFailedBatchLocked(connErr)
		// The socket may time out before the timer fires, and overdue calls must not be sent.
		n.failOverdueLocked(now)
		return
	}
	n.breaker.FailedBatches = 0
	n.timeouts.restartsAfterProcessStall = 0
	n.timeouts.silentSince = now
	n.status.RecordAnsweredBatch(now)
}

// handleResultLocked answers a call for which the server has returned a result.
func (n *Node) handleResultLocked(c *call, result wire.Result, now time.Time) {
	reply := wire.ParseReply(&c.req, result, &n.options.Rules)
	if reply.Vote != quorum.Unknown && n.activeWorker.serverIdentifiedAt.Sub(c.queuedAt) > n.options.Timeout {
		// This node took over its server long after the request was queued. That server may already have voted in
		// this round under another node's address, so the vote is discarded (R8).
		reply = protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: errServerChanged}
	}
	n.learnFromReplyLocked(&c.req, &reply, now)
	for _, entryReply := range protocol.ExtendManyReplyOf(&reply).NotGranted {
		if entryReply != nil {
			n.learnFromReplyLocked(&c.req, entryReply, now)
			entryReply.Permanent = n.isPermanent(entryReply)
			entryReply.Repeated = c.repeated
		}
	}
	n.untrackAcquireLocked(c)
	if n.target.Cluster && result.Err == nil {
		n.everWorked.Store(true)
	}
	if protocol.IsRelease(c.req.Op) {
		reply = n.handleReleaseReplyLocked(c.req, reply, now)
	}
	n.recordEpochAndMaxTTLLocked(&c.req, &reply)
	n.replyLocked(c, reply)
	c.recycle()
}

// learnFromReplyLocked acts on what a reply says about the server and the connection.
func (n *Node) learnFromReplyLocked(req *protocol.Request, reply *protocol.Reply, now time.Time) {
	n.startQuarantineIfNeededLocked(req, reply.Err)
	n.reconnectIfUnusableLocked(reply.Err, now)
	n.status.RecordReply(req.Op, reply, now)
}

// startQuarantineIfNeededLocked acts on a reply which says that the server has lost data (R9), or that a hash slot
// has an epoch of another client.
func (n *Node) startQuarantineIfNeededLocked(req *protocol.Request, replyErr error) {
	switch {
	case replyErr == nodeerror.ErrNoValidEpoch:
		n.activeWorker.mustReconnect = true // The handshake starts the quarantine.
		if req.Op == protocol.OpWatch {
			n.submitInternalLocked(*req) // An idle node connects only if it has a request to send.
		}
	case n.hashSlot != nil && errors.Is(replyErr, nodeerror.ErrLayout):
		n.activeWorker.mustReconnect = true // The handshake tells the other nodes.
		n.submitInternalLocked(n.watchRequest())
	case replyErr == nodeerror.ErrEvicted && req.Op == protocol.OpWatch:
		// After an eviction, only the periodic check starts the quarantine, and it keeps the connection.
		// Otherwise a server that evicts all the time would get a new connection for every batch.
		n.submitInternalLocked(n.newAdmitRequest())
	}
}

// reconnectIfUnusableLocked drops the connection if a reply suggests that its login has expired, or that its server
// is not the master any more. A new connection gets fresh credentials, and the address may lead to the new master.
func (n *Node) reconnectIfUnusableLocked(replyErr error, now time.Time) {
	w := n.activeWorker
	if replyErr == nil || w.mustReconnect {
		return
	}
	// Behind Sentinel, NOREPLICAS may mean that the server's replicas follow a new master.
	deposed := n.target.Failover && strings.Contains(replyErr.Error(), "NOREPLICAS")
	// A master may lack its replica for a long time, so this error causes at most one reconnect per second.
	maybeDeposed := replyErr == nodeerror.ErrReplicaMissing && now.Sub(w.connectedAt) > time.Second
	if w.conn != nil && (deposed || maybeDeposed || nodeerror.IsSessionFault(replyErr)) {
		w.mustReconnect = true
		w.connIsUnusable = true
	}
}

// recordEpochAndMaxTTLLocked records what a reply reveals about the node's epoch and the fleet's MaxTTL.
func (n *Node) recordEpochAndMaxTTLLocked(req *protocol.Request, reply *protocol.Reply) {
	switch req.Op {
	case protocol.OpVouch:
		if reply.Vote == quorum.Granted {
			n.everUsedForLocks.Store(true)
			maxTTL := cmp.Or(req.TTL, n.options.MaxTTL)
			n.epochs.RecordStatus(n.member, protocol.EpochStatus{Votes: true, MaxTTL: maxTTL, LongestTTL: maxTTL})
		}
	case protocol.OpWatch, protocol.OpAdmit, protocol.OpMark:
		if reply.Err == nil {
			n.epochs.RecordStatus(n.member, protocol.EpochStatusOf(reply))
		}
	case protocol.OpAcquire, protocol.OpAcquireAll:
		if reply.Vote == quorum.Granted && n.options.Guard && req.TTL > n.MaxTTL() && !n.epochs.HasLongLocks() {
			// MaxTTL may have been raised. If all nodes lose their data, only clients that know it can restore it.
			n.submitInternalLocked(n.watchRequest())
		}
	}
	if req.Op == protocol.OpWatch {
		n.reportNotVotingLocked(reply)
	}
}

// reportNotVotingLocked runs the callbacks that are due if the reply to a Watch says that the node does not vote.
func (n *Node) reportNotVotingLocked(reply *protocol.Reply) {
	quarantined := reply.Vote == quorum.Refused && reply.MaxTTL != 0
	if !quarantined && !reply.Behind {
		return
	}
	// A catch-up corrects the length of a quarantine that comes from an outdated MaxTTL, or from long locks (R19).
	lengthMayBeWrong := reply.MaxTTL != n.MaxTTL() || n.epochs.HasLongLocks()
	if n.options.OnNeedsCatchUp != nil && (reply.Behind || lengthMayBeWrong) {
		n.afterUnlockLocked(n.options.OnNeedsCatchUp)
	}
	if n.options.OnMajorityMissing != nil && n.epochs.MajorityIsMissing(n.options.N) {
		n.afterUnlockLocked(n.options.OnMajorityMissing)
	}
}

// failCallLocked answers a call that got no result with an error. A release is scheduled for a retry. An acquire
// that was sent stays in unconfirmedAcquires, because the server may still execute it.
func (n *Node) failCallLocked(c *call, err error, permanent bool, now time.Time) {
	switch {
	case protocol.IsRelease(c.req.Op):
		n.retryReleaseLocked(c.req, c.sent)
	case c.maySetKey() && c.sent:
		n.trackUnansweredAcquireLocked(c, now)
	default:
		n.untrackAcquireLocked(c)
	}
	n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Sent: c.sent, Err: err, Permanent: permanent})
}

// failAllLocked answers every call that is queued or in flight with an error.
func (n *Node) failAllLocked(err error, permanent bool) {
	now := time.Now()
	inFlight := n.abandonWorkerLocked()
	for _, c := range slices.Concat(inFlight, n.priorityRenewals, n.queue) {
		if !c.cancelledBeforeSend {
			n.failCallLocked(c, err, permanent, now)
		}
	}
	n.priorityRenewals = nil
	n.queue = nil
}
