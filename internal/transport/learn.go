package transport

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/wire"
	"github.com/quorumlock/redlock/quorum"
)

// learnFromReplyLocked acts on what a reply says about the server and the connection.
func (n *Node) learnFromReplyLocked(req *protocol.Request, reply *protocol.Reply, now time.Time) {
	n.startQuarantineIfNeededLocked(req, reply.Err)
	n.reconnectIfUnusableLocked(reply.Err)
	n.reconnectIfReplicasLeftLocked(reply.Err, now)
	n.status.recordReply(req, reply, now)
	if req.Op == protocol.OpAdmit && reply.Err == nil {
		record := protocol.EpochStatusOf(reply).WatchRecord
		n.watchRecord.Store(&record)
	}
}

// startQuarantineIfNeededLocked acts on a reply which says that the server needs a quarantine (R9), or that a hash
// slot has an epoch with another layout.
func (n *Node) startQuarantineIfNeededLocked(req *protocol.Request, replyErr error) {
	switch {
	case replyErr == nodeerror.ErrNoValidEpoch:
		n.window.mustReconnect = true // The handshake starts the quarantine.
		if req.Op == protocol.OpSlots {
			n.everUsedForLocks.Store(true) // A try for a permit sends nothing else until it has found a free slot.
		}
		if req.Op == protocol.OpWatch {
			n.submitInternalLocked(*req) // An idle node connects only if it has a request to send.
		}
	case n.hashSlot != nil && errors.Is(replyErr, nodeerror.ErrLayout):
		n.window.mustReconnect = true // The handshake tells the other nodes.
		n.submitInternalLocked(n.watchRequest())
	case replyErr == nodeerror.ErrEvicted && req.Op == protocol.OpWatch:
		// After an eviction, only the periodic check starts the quarantine, and it keeps the connection.
		// Otherwise a server that evicts all the time would get a new connection for every batch.
		n.submitInternalLocked(n.newAdmit().Request())
	}
}

// reconnectIfUnusableLocked drops the connection if a reply suggests that its login has expired, or that its server
// is not the master any more. A new connection gets fresh credentials, and the address may lead to the new master.
func (n *Node) reconnectIfUnusableLocked(replyErr error) {
	if replyErr == nil || n.window.mustReconnect {
		return
	}
	// Behind Sentinel, NOREPLICAS may mean that the server's replicas follow a new master.
	deposed := n.target.Failover && strings.Contains(replyErr.Error(), "NOREPLICAS")
	if n.window.conn != nil && (deposed || nodeerror.IsSessionFault(replyErr)) {
		n.window.discardConn()
	}
}

// recordEpochAndMaxTTLLocked records what a reply reveals about the node's epoch and the fleet's MaxTTL.
func (n *Node) recordEpochAndMaxTTLLocked(req *protocol.Request, reply *protocol.Reply) {
	switch req.Op {
	case protocol.OpVouch:
		if reply.Vote == quorum.Granted {
			n.everUsedForLocks.Store(true)
			n.knownFloor.CompareAndSwap(0, protocol.VouchOf(req).Floor)
			maxTTL := cmp.Or(req.TTL, n.options.MaxTTL)
			n.epochs.RecordStatus(n.member, protocol.EpochStatus{Votes: true, MaxTTL: maxTTL, LongestTTL: maxTTL})
		}
	case protocol.OpAdmit, protocol.OpMark:
		if reply.Err == nil {
			n.epochs.RecordStatus(n.member, protocol.EpochStatusOf(reply))
		}
	case protocol.OpSettle:
		if reply.Vote == quorum.Granted && protocol.SettleOf(req).LongLockStep != protocol.ProbeBeforeCopy {
			n.epochs.RecordCatchUp(n.member)
		}
	case protocol.OpAcquire, protocol.OpAcquireAll:
		if reply.Vote == quorum.Granted && n.options.Guard && req.TTL > n.MaxTTL() && !n.epochs.HasLongLocks() {
			// MaxTTL may have been raised. If all nodes lose their data, only clients that know it can restore it.
			n.submitInternalLocked(n.watchRequest())
		}
	}
}

// learnFromCheckLocked acts on the reply to a Watch, and on the result from which that was parsed.
func (n *Node) learnFromCheckLocked(reply *protocol.Reply, result wire.Result) {
	if reply.Err == nil {
		n.epochs.RecordStatus(n.member, protocol.EpochStatusOf(reply))
	}
	if result.Err != nil {
		return
	}
	if mayBeNew := reply.Err == nil && reply.MaxTTL == 0; mayBeNew {
		// The request lets this time count towards the server's quarantine (headstart.lua). Nobody is told of that
		// quarantine before a lock asks for the server's vote, since Bootstrap may skip it.
		admit := n.newAdmit()
		admit.GivesHeadStart = true
		n.submitInternalLocked(admit.Request())
		return
	}
	abstention := wire.WhyNodeAbstains(result.Value, n.rules())
	n.status.recordCheck(abstention)
	if reply.Err == nil {
		n.followWatchLocked(abstention == nil)
	}
	if abstention == nil {
		n.noticeNewEpochLocked(protocol.EpochStatusOf(reply).Floor)
		return
	}
	// A catch-up corrects the length of a quarantine that comes from an outdated MaxTTL, or from long locks (R19).
	quarantineRuns := reply.Err == nil
	lengthMayBeWrong := quarantineRuns && (reply.MaxTTL != n.MaxTTL() || n.epochs.HasLongLocks())
	if n.options.OnNeedsCatchUp != nil && (reply.Behind || lengthMayBeWrong) {
		n.afterUnlockLocked(n.options.OnNeedsCatchUp)
	}
	if n.options.OnMajorityMissing != nil && n.epochs.MajorityIsMissing(n.options.N) {
		n.afterUnlockLocked(n.options.OnMajorityMissing)
	}
}

// noticeNewEpochLocked takes the floor of a node that votes. A new one shows that the node may have lost data, even if
// its whole quarantine has passed while this client was cut off or suspended (R19).
func (n *Node) noticeNewEpochLocked(floor uint64) {
	previous := n.knownFloor.Swap(floor)
	if previous != floor && n.options.OnNewEpoch != nil {
		n.afterUnlockLocked(n.options.OnNewEpoch)
	}
}
