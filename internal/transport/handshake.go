package transport

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/servercheck"
	"github.com/quorumlock/redlock/internal/wire"
)

// handshake prepares a new connection. It makes sure that no other node uses the same server, checks that the
// server is fit for locks, and starts the server's quarantine if it needs one.
func (n *Node) handshake(ctx context.Context, conn *identifiedConn) error {
	server, err := n.describeServer(ctx, conn)
	if err != nil && !n.everReplied.Load() {
		return servercheck.ExplainClosedConnection(ctx, n.client, err)
	}
	if err != nil {
		return err
	}
	n.everReplied.Store(true)
	n.recordWhetherMiniredis(conn, server.IsMiniredis)
	if err := n.checkRole(ctx, conn, server); err != nil {
		return err
	}
	runID := server.RunID + n.options.HashTag
	if server.RunID == "" || n.target.Pooled && server.InCluster { // With a pool, any server of the cluster may reply.
		runID = ""
	}
	conn.serverIdentifiedAt, err = n.options.Peers.Bind(runID, n.member)
	if n.hashSlot != nil && errors.Is(err, nodeerror.ErrDuplicate) {
		return nodeerror.WithAdvice(err, "one URL stands for the whole cluster: give further servers as ?addr=")
	}
	if err != nil {
		return err
	}
	conn.runID = runID
	secondRunID := n.startSecondConnection(ctx, runID) // It connects while the checks below run.

	if err := server.CheckCommands(); err != nil {
		return err
	}
	if err := n.checkHooks(ctx, conn); err != nil {
		return err
	}
	if err := server.CheckVersion(ctx, conn, n.rules()); err != nil {
		return err
	}
	if conn.hasGuard() {
		if err := cmp.Or(server.CheckDataIdentity(n.options.Witness), server.CheckEvictionsDetectable()); err != nil {
			return err
		}
	}
	// A client without the guard needs the witness too, to read and change the MaxTTL.
	n.usesWitness.Store(n.options.Witness && server.NeedsWitness)
	n.recordEvictionPolicy(server.EvictionPolicy, server.EvictedKeys)
	n.recordReplication(runID, server.Replication())
	if conn.hasGuard() {
		if err := n.runRestartGuardCheck(ctx, conn); err != nil {
			return err
		}
	}
	if conn.hasGuard() && n.hashSlot != nil {
		if err := n.checkOwner(ctx, conn); err != nil {
			return err
		}
	}
	return n.confirmSingleServer(ctx, conn, secondRunID)
}

// checkRole returns an error unless the server is a master that has all keys of the node.
func (n *Node) checkRole(ctx context.Context, conn *identifiedConn, server servercheck.Description) error {
	// The address of a rented cluster may lead to a replica. On a node that has worked, that is a failover.
	startsAtReplica := !server.IsMaster && !n.everWorked.Load()
	switch {
	case server.IsMiniredis:
		return nil // The one server may stand for a whole cluster.
	case n.hashSlot != nil:
		return n.checkHashSlot(ctx, conn)
	case server.InCluster && !n.target.Pooled && (n.options.Guard || startsAtReplica):
		// The restart guard's keys are in different hash slots.
		return nodeerror.ErrClusterMember
	case !server.IsMaster:
		if !server.InCluster && !startsAtReplica && n.mayDrainPool() {
			servercheck.LeaveDemotedMaster(ctx, conn)
		}
		return nodeerror.ErrReplica
	}
	return nil
}

// runRestartGuardCheck checks that the restart guard works on a server. If the server may have lost data since its
// epoch key was written, runRestartGuardCheck starts its quarantine (R9).
func (n *Node) runRestartGuardCheck(ctx context.Context, conn *identifiedConn) error {
	if n.target.Failover && n.usesWitness.Load() {
		// Scripts cannot see the replicas there, so a master that is cut off must stop by itself.
		lag, err := servercheck.FailoverLag(ctx, conn)
		if err != nil {
			return err
		}
		n.failoverLag.Store(int64(lag))
	}
	if err := n.admit(ctx, conn); err != nil {
		return err
	}
	return n.awaitAcknowledgement(ctx, conn)
}

// admit starts the server's quarantine if it needs one, and records whether the server votes.
func (n *Node) admit(ctx context.Context, conn *identifiedConn) error {
	var encoder wire.Encoder
	n.configureEncoder(&encoder, conn)
	req := n.newAdmit().Request()
	receipt := newReceipt(n.client)
	result := runScript(ctx, conn, encoder.Encode([]*protocol.Request{&req}, true, receipt), receipt)
	if result.Err != nil {
		return servercheck.ExplainWitnessError(result.Err)
	}
	if abstention, abstains := wire.ParseAbstention(result.Value, n.rules()); abstains {
		return abstention.Err
	}
	reply := wire.ParseReply(&req, result, n.rules())
	conn.abstention = wire.WhyNodeAbstains(result.Value, n.rules())
	status := protocol.EpochStatusOf(&reply)
	n.epochs.RecordStatus(n.member, status)
	if !n.everWorked.Load() {
		// No lock rests on this node yet. Later changes of the epoch are left to the periodic check, which reports them.
		n.knownFloor.Store(status.Floor)
	}
	if status.MaxTTL != 0 {
		n.everUsedForLocks.Store(true) // The server has an epoch key. If that key ever vanishes, data was lost.
	}
	return nil
}

// newAdmit returns the request that starts the server's quarantine if it needs one.
func (n *Node) newAdmit() protocol.Admit {
	admit := protocol.Admit{
		ExpectEpoch:      n.missingEpochMeansDataLoss(),
		MinQuarantine:    n.options.MinQuarantine,
		LongestTTL:       n.epochs.LongestTTL(),
		ClientUnixMillis: uint64(time.Now().UnixMilli()),
	}
	if record := n.watchRecord.Load(); record != nil {
		admit.WatchRecord = *record
	}
	return admit
}

// missingEpochMeansDataLoss reports whether a server that lacks the epoch key should be treated as having lost its
// data. Such a server is given an epoch, which starts its quarantine.
func (n *Node) missingEpochMeansDataLoss() bool {
	return n.everUsedForLocks.Load() && (n.options.Peers == nil || n.epochs.CanChooseMaxTTL(n.options.N))
}
