package upstream

import (
	"context"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// NeedsChecks reports whether the node must call [Server.CheckLocked] periodically. The result never changes.
func (s *Server) NeedsChecks() bool { return s.alwaysChecks() || s.followsEndpoint() }

// ChecksServerLocked reports whether [Server.CheckLocked] currently does anything. With best effort and a plain address,
// it leaves a server without replicas alone.
func (s *Server) ChecksServerLocked() bool { return s.alwaysChecks() || s.endpoint.hasOrHadReplicas() }

func (s *Server) alwaysChecks() bool {
	return s.options.Guard || !s.target.Cluster && !s.options.BestEffort || s.followsSentinelWithoutGuard()
}

// CheckLocked queues the requests of one periodic check, which detects data loss and changes to the eviction policy or
// the replicas. The results arrive through [Server.LearnLocked] and [Server.LearnInfoLocked].
func (s *Server) CheckLocked() {
	if !s.options.BestEffort {
		s.transport.SubmitLocked(protocol.Request{Op: protocol.OpReadEvictionPolicy})
	}
	if s.options.Guard {
		s.transport.SubmitLocked(s.guard.watchRequest())
	}
	s.endpoint.checkLocked()
	if s.eviction.policy != "" && !s.eviction.scriptsCountEvictions() {
		s.transport.SubmitLocked(protocol.Request{Op: protocol.OpReadEvictionCount})
	}
}

// Rejoin checks a non-voting server now, without waiting for the periodic monitor. If the server is empty, Rejoin
// starts its quarantine. If its quarantine is over, Rejoin calls OnNeedsCatchUp and returns true.
func (s *Server) Rejoin(ctx context.Context) (needsCatchUp bool) {
	if !s.epochs.NeedsRejoin(s.member, s.options.N) {
		return false
	}
	s.guard.everUsedForLocks.Store(true)
	isBehind := make(chan bool, 1)
	finish := func(reply protocol.Reply) { isBehind <- reply.Behind }
	s.transport.Send(s.guard.watchRequest(), func(reply protocol.Reply) {
		if reply.Err != nodeerror.ErrNoValidEpoch {
			finish(reply)
			return
		}
		// The next request makes a new connection, whose handshake starts the quarantine. That request is sent here, on
		// the worker. The caller's goroutine would race with the worker for a place in the next batch, and simulations
		// could not be replayed.
		s.transport.Send(s.guard.watchRequest(), finish)
	})
	select {
	case needsCatchUp = <-isBehind:
		return needsCatchUp
	case <-ctx.Done():
		return false
	}
}

// LearnInfoLocked acts on the result of OpReadEvictionPolicy, OpReadEvictionCount or OpReadReplication.
func (s *Server) LearnInfoLocked(op protocol.Op, result wire.Result) {
	info, ok := result.Value.(string)
	switch {
	case !ok:
		// The server refused INFO, as it does while it is busy. The last known state is kept.
	case op == protocol.OpReadReplication:
		s.endpoint.handleReplicationInfoLocked(info)
	case op == protocol.OpReadEvictionCount:
		s.eviction.updateEvictionStateLocked(servercheck.InfoField(info, "evicted_keys"))
	case servercheck.EvictionPolicy(info) != s.eviction.policy:
		// The policy has changed. Reconnect, so that the handshake checks it before any further request is sent.
		// An idle node connects only for a request, so one is queued. That request must not read the policy:
		// behind a proxy the readings might keep differing, and cause an endless loop.
		s.transport.ReconnectLocked(NewHandshake)
		s.transport.SubmitLocked(protocol.Request{Op: protocol.OpReadEvictionCount})
	default:
		s.endpoint.noticeFirstReplicaLocked(info)
	}
}
