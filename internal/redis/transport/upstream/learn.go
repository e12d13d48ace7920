package upstream

import (
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/quorum"
)

// LearnLocked updates the Server from the reply to req, which was parsed from result. If the reply shows data loss, a
// failover or expired credentials, LearnLocked asks the Transport to reconnect or to send further requests.
func (s *Server) LearnLocked(req *protocol.Request, reply *protocol.Reply, result wire.Result, now time.Time) {
	s.learnFromReplyLocked(req, reply, now)
	entries := reply.EntryReplies()
	for i := range entries {
		if entries[i].Vote != quorum.Granted {
			s.learnFromReplyLocked(req, &entries[i], now)
		}
	}
	if req.Op == protocol.OpWatch {
		s.learnFromCheckLocked(reply, result)
	}
	if s.omitsHandshake.Load() && result.Err == nil {
		s.everWorked.Store(true)
	}
	s.guard.recordEpochAndMaxTTLLocked(req, reply)
}

// learnFromReplyLocked acts on what a reply says about the server and the connection.
func (s *Server) learnFromReplyLocked(req *protocol.Request, reply *protocol.Reply, now time.Time) {
	s.guard.startQuarantineIfNeededLocked(req, reply.Err)
	s.reconnectIfUnusableLocked(reply.Err)
	s.sentinel.reconnectIfReplicasLeftLocked(reply.Err, now)
	if req.Op == protocol.OpAdmit && reply.Err == nil {
		record := protocol.EpochStatusOf(reply).WatchRecord
		s.guard.watchRecord.Store(&record)
	}
}

// reconnectIfUnusableLocked drops the connection if a reply suggests that its login has expired, or that its server
// is not the master any more. A new connection gets fresh credentials, and the address may lead to the new master.
func (s *Server) reconnectIfUnusableLocked(replyErr error) {
	if replyErr == nil || s.transport.ConnLocked() == nil {
		return
	}
	// Behind Sentinel, NOREPLICAS may mean that the server's replicas follow a new master.
	deposed := s.target.Failover && strings.Contains(replyErr.Error(), "NOREPLICAS")
	if deposed || nodeerror.IsSessionFault(replyErr) {
		s.transport.ReconnectLocked(NewSocket)
	}
}

// learnFromCheckLocked acts on the reply to a Watch, and on the result from which that was parsed.
func (s *Server) learnFromCheckLocked(reply *protocol.Reply, result wire.Result) {
	if reply.Err == nil {
		s.epochs.RecordStatus(s.member, protocol.EpochStatusOf(reply))
	}
	if result.Err != nil {
		return
	}
	if mayBeNew := reply.Err == nil && reply.MaxTTL == 0; mayBeNew {
		// The request lets this time count towards the server's quarantine (head-start.lua). Nobody is told of that
		// quarantine before a lock asks for the server's vote, since Bootstrap may skip it.
		admit := s.guard.newAdmit()
		admit.GivesHeadStart = true
		s.transport.SubmitLocked(admit.Request())
		return
	}
	abstention := wire.WhyNodeAbstains(result.Value, s.Rules())
	s.transport.RecordCheckLocked(abstention)
	if reply.Err == nil && s.slot != nil {
		s.slot.followWatchLocked(abstention == nil)
	}
	if abstention == nil {
		s.guard.noticeNewEpochLocked(protocol.EpochStatusOf(reply).TokenBound)
		return
	}
	// A catch-up corrects the length of a quarantine that comes from an outdated MaxTTL.
	quarantineRuns := reply.Err == nil
	lengthMayBeWrong := quarantineRuns && reply.MaxTTL != s.MaxTTL()
	// During the quarantine, a catch-up also reads the tombstones of long locks (R19) and copies placeholders (R11).
	hasLists := quarantineRuns && (s.epochs.HasLongLocks() || s.epochs.HasPlaceholders())
	if s.options.OnNeedsCatchUp != nil && (reply.Behind || lengthMayBeWrong || hasLists) {
		s.transport.AfterUnlockLocked(s.options.OnNeedsCatchUp)
	}
	if s.options.OnMajorityMissing != nil && s.epochs.MajorityIsMissing(s.options.N) {
		s.transport.AfterUnlockLocked(s.options.OnMajorityMissing)
	}
}
