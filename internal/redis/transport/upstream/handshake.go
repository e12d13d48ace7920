package upstream

import (
	"cmp"
	"context"
	"errors"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// handshake prepares a new connection. It makes sure that no other node uses the same server, checks that the server is
// suitable for locks, and starts the server's quarantine if it needs one.
func (s *Server) handshake(ctx context.Context, conn *Conn) error {
	server, err := s.describeServer(ctx, conn)
	if err != nil && !s.everReplied.Load() {
		return servercheck.ExplainClosedConnection(ctx, s.client, err)
	}
	if err != nil {
		return err
	}
	s.everReplied.Store(true)
	s.recordWhetherMiniredis(conn, server.IsMiniredis)
	if err := s.checkRole(ctx, conn, server); err != nil {
		return err
	}
	if err := s.checkNotReplaced(ctx, conn, server); err != nil {
		return err
	}
	runID := server.RunID + s.options.HashTag
	if server.RunID == "" || s.target.Pooled && server.InCluster { // With a pool, any server of the cluster may reply.
		runID = ""
	}
	conn.serverIdentifiedAt, err = s.options.Peers.Bind(runID, s.member)
	if s.slot != nil && errors.Is(err, nodeerror.ErrDuplicate) {
		return nodeerror.WithAdvice(err, "use a single URL for the whole cluster, and "+
			"specify additional servers with ?addr=")
	}
	if err != nil {
		return err
	}
	conn.runID = runID
	secondRunID := s.address.startSecondConnection(ctx, runID) // It connects while the checks below run.

	if err := server.CheckCommands(); err != nil {
		return err
	}
	if err := s.checkHooks(ctx, conn); err != nil {
		return err
	}
	if err := server.CheckVersion(ctx, conn, s.Rules()); err != nil {
		return err
	}
	if conn.hasGuard() {
		if err := cmp.Or(server.CheckDataIdentity(s.options.Witness), server.CheckEvictionsDetectable()); err != nil {
			return err
		}
	}
	// A client without the guard needs the witness too, to read and change the MaxTTL.
	s.usesWitness.Store(s.options.Witness && server.NeedsWitness)
	s.eviction.recordEvictionPolicy(server.EvictionPolicy, server.EvictedKeys)
	s.endpoint.recordReplication(runID, server)
	if conn.hasGuard() {
		if err := s.runRestartGuardCheck(ctx, conn); err != nil {
			return err
		}
	}
	if conn.hasGuard() && s.slot != nil {
		if err := s.slot.checkOwner(ctx, conn); err != nil {
			return err
		}
	}
	return s.address.confirmSingleServer(ctx, conn, secondRunID)
}

// checkRole returns an error unless the server is a master that has all keys of the node.
func (s *Server) checkRole(ctx context.Context, conn *Conn, server servercheck.Description) error {
	// The address of a managed cluster may lead to a replica. On a node that has worked, that is a failover.
	startsAtReplica := !server.IsMaster && !s.everWorked.Load()
	switch {
	case server.IsMiniredis:
		return nil // The one server may stand for a whole cluster.
	case s.slot != nil:
		return s.slot.checkHashSlot(ctx, conn)
	case server.InCluster && !s.target.Pooled && (s.options.Guard || startsAtReplica):
		// The restart guard's keys are in different hash slots.
		return nodeerror.ErrClusterMember
	case !server.IsMaster:
		if !server.InCluster && !startsAtReplica && s.mayDrainPool() {
			servercheck.LeaveDemotedMaster(ctx, conn)
		}
		return nodeerror.ErrReplica
	}
	return nil
}

// runRestartGuardCheck checks that the restart guard works on a server. If the server may have lost data since its
// epoch key was written, runRestartGuardCheck starts its quarantine (R9).
func (s *Server) runRestartGuardCheck(ctx context.Context, conn *Conn) error {
	if s.target.Failover && s.usesWitness.Load() {
		// Scripts cannot see the replicas there, so a master that is cut off must stop by itself.
		lag, err := servercheck.FailoverLag(ctx, conn)
		if err != nil {
			return err
		}
		s.failoverLag.Store(int64(lag))
	}
	if err := s.guard.admit(ctx, conn); err != nil {
		return err
	}
	return s.sentinel.awaitAcknowledgement(ctx, conn)
}
