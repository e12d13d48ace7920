package transport

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/servercheck"
	"github.com/quorumlock/redlock/internal/wire"
)

// checkHashSlot is the part of the handshake that only a hash slot has (R18). It makes sure that the server is the
// slot's master. With the restart guard it also finds the failover lag, and checks that this lag still holds.
func (n *Node) checkHashSlot(ctx context.Context, conn *identifiedConn) error {
	view, err := servercheck.ReadClusterView(ctx, conn)
	if err != nil {
		return err
	}
	err = view.CheckSlot(*n.hashSlot)
	if err == nodeerror.ErrSlotMoving && n.options.Guard {
		// If this fails, the epoch has left the server already, or the next handshake tries again.
		_, _ = servercheck.Query(ctx, conn, wire.VoidEpoch(n.space().Qualify(keyspace.Epoch)))
	}
	if err != nil {
		return err
	}
	if !n.options.Guard {
		return n.checkClusterIsUp(ctx, conn)
	}
	clusterNodeTimeout, err := servercheck.ClusterNodeTimeout(ctx, conn, *n.hashSlot)
	if err != nil {
		return err
	}
	n.failoverLag.Store(int64(servercheck.ClusterLag(clusterNodeTimeout)))
	conn.ownerName = view.Myself().OwnerName()
	if err := view.CheckContact(clusterNodeTimeout); err != nil {
		return err
	}
	return view.ConfirmContact(ctx, *n.hashSlot, clusterNodeTimeout, n.options.Timeout/4)
}

// recordLayoutVerdict tells the other nodes whether the handshake of a hash slot, which has ended with err, has found
// another layout.
func (n *Node) recordLayoutVerdict(err error) {
	switch {
	case n.hashSlot == nil || n.options.Peers == nil:
	case errors.Is(err, nodeerror.ErrLayout):
		n.options.Peers.Layout.Record(n.member, fmt.Errorf("%s refuses this client: %w", n.Addr(), err))
	case err == nil:
		n.options.Peers.Layout.Resolve(n.member)
	}
}

// layoutConflict returns an error if a request could lead to a new lock while any hash slot refuses the layout.
func (n *Node) layoutConflict(c *call) error {
	leadsToLock := c.maySetKey() && !protocol.IsExtension(c.req.Op) || c.req.Op == protocol.OpPoll
	if n.options.Peers == nil || !leadsToLock {
		return nil
	}
	return n.options.Peers.Layout.Err()
}

// checkClusterIsUp fails the handshake while the server serves no keys. Without the guard, nothing else in the
// handshake touches a key. Failing here opens the circuit, instead of reconnecting for each batch.
func (n *Node) checkClusterIsUp(ctx context.Context, conn driver.Conn) error {
	_, err := servercheck.Query(ctx, conn, []any{"pttl", n.space().Qualify(keyspace.Epoch)})
	if err == nodeerror.ErrClusterDown || !nodeerror.ServerReplied(err) {
		return err
	}
	return nil // A user without the guard may have no right to this key.
}
