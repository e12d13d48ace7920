package upstream

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// slot performs the additional checks for a node that is one hash slot of a Redis Cluster (R18).
type slot struct {
	*common
	rollCalls rollCallState
}

// checkHashSlot is the part of the handshake that only a hash slot has (R18). It makes sure that the server is the
// slot's master. With the restart guard it also finds the failover lag, and checks that this lag still holds.
func (s *slot) checkHashSlot(ctx context.Context, conn *Conn) error {
	view, err := servercheck.ReadClusterView(ctx, conn)
	if err != nil {
		return err
	}
	err = view.CheckSlot(*s.hashSlot)
	if err == nodeerror.ErrSlotMoving && s.options.Guard {
		// If this fails, the epoch has left the server already, or the next handshake tries again.
		_, _ = servercheck.Query(ctx, conn, wire.VoidEpoch(s.space().Qualify(keyspace.Epoch)))
	}
	if err != nil {
		return err
	}
	if !s.options.Guard {
		return s.checkClusterIsUp(ctx, conn)
	}
	clusterNodeTimeout, err := servercheck.ClusterNodeTimeout(ctx, conn, *s.hashSlot)
	if err != nil {
		return err
	}
	s.failoverLag.Store(int64(servercheck.ClusterLag(clusterNodeTimeout)))
	conn.ownerName = view.Myself().OwnerName()
	if err := view.CheckContact(clusterNodeTimeout); err != nil {
		return err
	}
	return view.ConfirmContact(ctx, *s.hashSlot, clusterNodeTimeout, s.options.Timeout/4)
}

// recordLayoutVerdict tells the other nodes whether the handshake of a hash slot, which has ended with err, has found
// another layout.
func (s *slot) recordLayoutVerdict(err error) {
	switch {
	case s.options.Peers == nil:
	case errors.Is(err, nodeerror.ErrLayout):
		s.options.Peers.Layout.Record(s.member, fmt.Errorf("%s rejected this client: %w", s.options.Name, err))
	case err == nil:
		s.options.Peers.Layout.Resolve(s.member)
	}
}

// checkClusterIsUp fails the handshake while the server serves no keys. Without the guard, nothing else in the
// handshake touches a key. Failing here opens the circuit, instead of reconnecting for each batch.
func (s *slot) checkClusterIsUp(ctx context.Context, conn driver.Conn) error {
	_, err := servercheck.Query(ctx, conn, []any{"pttl", s.space().Qualify(keyspace.Epoch)})
	if err == nodeerror.ErrClusterDown || !nodeerror.ServerReplied(err) {
		return err
	}
	return nil // A user without the guard may have no right to this key.
}

// LayoutConflict returns an error if a request could lead to a new lock while any hash slot refuses the layout.
func (f *Facts) LayoutConflict(req *protocol.Request) error {
	leadsToLock := protocol.MaySetKey(req) && !protocol.IsExtension(req.Op) || req.Op == protocol.OpPoll
	if f.options.Peers == nil || !leadsToLock {
		return nil
	}
	return f.options.Peers.Layout.Err()
}
