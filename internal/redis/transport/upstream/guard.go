package upstream

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/quorum"
)

// guard is the client side of the restart guard, which keeps a server that may have lost locks from voting until they
// have expired (R9). The Lua scripts enforce that quarantine; guard sends the requests that start it, and tracks its state.
type guard struct {
	*common
	// everUsedForLocks is true once a lock was requested on this node, or its server was seen with an epoch key. Until
	// then an empty server is not put in quarantine, because Bootstrap would then refuse it.
	everUsedForLocks atomic.Bool
	// knownFloor is the token floor with which the node was last seen to vote, or 0. It tells one epoch from the next.
	knownFloor atomic.Uint64
	// watchRecord is the latest protocol.EpochStatus.WatchRecord, or nil.
	watchRecord atomic.Pointer[string]
}

// RecordUseForLocks records that a lock was requested on this node. From then on, an empty server is assumed to have
// lost its data, and is quarantined. RecordUseForLocks does not use the mutex.
func (s *Server) RecordUseForLocks() {
	if !s.guard.everUsedForLocks.Load() {
		s.guard.everUsedForLocks.Store(true)
	}
}

// admit starts the server's quarantine if it needs one, and records whether the server votes.
func (g *guard) admit(ctx context.Context, conn *Conn) error {
	req := g.newAdmit().Request()
	result := g.sendAdmit(ctx, conn, &req)
	if result.Err != nil {
		return servercheck.ExplainWitnessError(result.Err)
	}
	if abstention, abstains := wire.ParseAbstention(result.Value, g.Rules()); abstains {
		return abstention.Err
	}
	reply := wire.ParseReply(&req, result, g.Rules())
	conn.abstention = wire.WhyNodeAbstains(result.Value, g.Rules())
	status := protocol.EpochStatusOf(&reply)
	g.epochs.RecordStatus(g.member, status)
	if !g.everWorked.Load() {
		// No lock rests on this node yet. Later changes of the epoch are left to the periodic check, which reports them.
		g.knownFloor.Store(status.TokenBound)
	}
	if status.MaxTTL != 0 {
		g.everUsedForLocks.Store(true) // The server has an epoch key. If that key ever vanishes, data was lost.
	}
	return nil
}

// sendAdmit runs the script of an Admit request.
//
// A new process usually finds the script cached, so the first handshake tries its hash. Later handshakes send the source
// immediately: they often follow a restart or a failover, when the cache is empty and renewals are waiting.
func (g *guard) sendAdmit(ctx context.Context, conn *Conn, req *protocol.Request) wire.Result {
	var encoder wire.Encoder
	conn.ConfigureEncoder(&encoder)
	send := func(withSource bool) wire.Result {
		receipt := wire.NewReceipt()
		command := encoder.Encode([]*protocol.Request{req}, withSource, receipt)
		return runScript(ctx, conn, command, receipt)
	}
	if !g.everWorked.Load() {
		result := send(false)
		if !wire.IsUnknownScript(result) {
			return result
		}
	}
	return send(true)
}

// newAdmit returns the request that starts the server's quarantine if it needs one.
func (g *guard) newAdmit() protocol.Admit {
	admit := protocol.Admit{
		ExpectEpoch:      g.missingEpochMeansDataLoss(),
		MinQuarantine:    g.options.MinQuarantine,
		LongestTTL:       g.epochs.LongestTTL(),
		ClientUnixMillis: uint64(time.Now().UnixMilli()),
	}
	if record := g.watchRecord.Load(); record != nil {
		admit.WatchRecord = *record
	}
	return admit
}

// missingEpochMeansDataLoss reports whether a server that lacks the epoch key should be treated as having lost its
// data. Such a server is given an epoch, which starts its quarantine.
func (g *guard) missingEpochMeansDataLoss() bool {
	return g.everUsedForLocks.Load() && (g.options.Peers == nil || g.epochs.CanChooseMaxTTL(g.options.N))
}

func (g *guard) watchRequest() protocol.Request {
	return protocol.Watch{ExpectEpoch: g.missingEpochMeansDataLoss()}.Request()
}

// startQuarantineIfNeededLocked acts on a reply which says that the server needs a quarantine (R9), or that a hash
// slot has an epoch with another layout.
func (g *guard) startQuarantineIfNeededLocked(req *protocol.Request, replyErr error) {
	switch {
	case replyErr == nodeerror.ErrNoValidEpoch:
		g.transport.ReconnectLocked(NewHandshake) // The handshake starts the quarantine.
		if req.Op == protocol.OpWatch {
			g.transport.SubmitLocked(*req) // An idle node connects only if it has a request to send.
		}
	case g.hashSlot != nil && errors.Is(replyErr, nodeerror.ErrLayout):
		g.transport.ReconnectLocked(NewHandshake) // The handshake tells the other nodes.
		g.transport.SubmitLocked(g.watchRequest())
	case replyErr == nodeerror.ErrEvicted && req.Op == protocol.OpWatch:
		// After an eviction, only the periodic check starts the quarantine, and it keeps the connection.
		// Otherwise a server that evicts all the time would get a new connection for every batch.
		g.transport.SubmitLocked(g.newAdmit().Request())
	}
}

// recordEpochAndMaxTTLLocked records what a reply reveals about the node's epoch and the fleet's MaxTTL.
func (g *guard) recordEpochAndMaxTTLLocked(req *protocol.Request, reply *protocol.Reply) {
	switch req.Op {
	case protocol.OpVouch:
		if reply.Vote == quorum.Granted {
			g.everUsedForLocks.Store(true)
			vouch := protocol.ParametersOf[protocol.Vouch](req)
			g.knownFloor.CompareAndSwap(0, vouch.Floor)
			g.epochs.RecordStatus(g.member, protocol.EpochStatus{Votes: true, MaxTTL: vouch.MaxTTL, LongestTTL: vouch.MaxTTL})
		}
	case protocol.OpAdmit, protocol.OpMark:
		if reply.Err == nil {
			g.epochs.RecordStatus(g.member, protocol.EpochStatusOf(reply))
		}
	case protocol.OpCatchUp:
		if reply.Vote == quorum.Granted && protocol.ParametersOf[protocol.CatchUp](req).LongLockStep != protocol.ProbeBeforeCopy {
			g.epochs.RecordCatchUp(g.member)
		}
	case protocol.OpAcquire, protocol.OpAcquireAll:
		if reply.Vote == quorum.Granted && g.options.Guard && req.TTL > g.MaxTTL() && !g.epochs.HasLongLocks() {
			// MaxTTL may have been raised. If all nodes lose their data, only clients that know it can restore it.
			g.transport.SubmitLocked(g.watchRequest())
		}
	}
}

// noticeNewEpochLocked takes the floor of a node that votes. A new one shows that the node may have lost data, even if
// its whole quarantine has passed while this client was cut off or suspended (R19).
func (g *guard) noticeNewEpochLocked(floor uint64) {
	previous := g.knownFloor.Swap(floor)
	if previous != floor && g.options.OnNewEpoch != nil {
		g.transport.AfterUnlockLocked(g.options.OnNewEpoch)
	}
}
