package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/servercheck"
)

// addressState tracks the server to which the node's address leads.
//
// The address of a load balancer leads to several masters. Clients that list it would get different
// masters, and all be granted the same lock (R8). Only connections that are open at the same time
// reveal that, so the first handshake with a server opens a second connection and compares the two.
type addressState struct {
	// runID identifies the server of the last handshake. It is empty if no server is known.
	runID string
	// sameServerChecksNeeded is set when two connections have reached different servers. It counts down the handshakes
	// in a row whose two connections must reach one server before the address is trusted again.
	sameServerChecksNeeded int
	// untilServerChanges is cancelled when a handshake reaches a server other than runID. That ends the subscriptions
	// to the old server.
	untilServerChanges  context.Context
	signalServerChanged context.CancelFunc
	endpoint            endpointState
}

// sameServerChecksToTrustAddress is how many times in a row two connections must reach one server before a suspect
// address is trusted again. Once is not enough: a load balancer may pick the same master twice.
const sameServerChecksToTrustAddress = 20

var errSeveralMasters = fmt.Errorf("%w: the address leads to several masters, as that of a load balancer does, "+
	"so that one lock can have several holders: "+
	"list each master by an address of its own (in Kubernetes with a Service for each)", nodeerror.ErrClientConfig)

// startSecondConnection opens a second connection in the background, to detect a load balancer. runID is the
// server of the first connection, and the channel delivers that of the second. The channel is nil if no
// comparison is needed or possible.
func (n *Node) startSecondConnection(ctx context.Context, runID string) <-chan string {
	n.mu.Lock()
	knownRunID := n.address.runID
	isLeavingKnownServer := knownRunID == n.address.endpoint.replacedRunID
	n.mu.Unlock()
	switch {
	case runID == knownRunID, runID == "":
		return nil
	case n.target.Failover, n.hashSlot != nil: // Sentinel or the cluster may name another master in between.
		return nil
	case knownRunID != "" && n.target.Pooled: // The pool may still have connections to the previous server.
		return nil
	}
	secondRunID := make(chan string, 1)
	hasWorked := n.everWorked.Load()
	go func() {
		otherRunID, other := n.describeServerAtAddress(ctx)
		// During a failover the address may lead to the old master and the new one in turn. That is no load balancer if
		// the old one is a replica already, or if the node is just leaving it for its successor.
		isDemotedMaster := hasWorked && other.IsReplica
		isReplacedMaster := isLeavingKnownServer && otherRunID == knownRunID
		if isDemotedMaster || isReplacedMaster {
			otherRunID = ""
		}
		secondRunID <- otherRunID
	}()
	return secondRunID
}

// describeServerAtAddress makes a new connection, and asks its server. runID is empty on failure.
func (n *Node) describeServerAtAddress(ctx context.Context) (runID string, replication servercheck.Replication) {
	connect := n.client.Connect
	if client, ok := n.client.(driver.UnpooledConnector); ok {
		connect = client.ConnectUnpooled
	}
	conn := connect()
	defer conn.Close(false)
	values, _ := servercheck.Query(ctx, conn, []any{"info", "server"}, []any{"info", "replication"})
	return servercheck.InfoField(fmt.Sprint(values[0]), "run_id"), servercheck.ParseReplication(fmt.Sprint(values[1]))
}

// recheckAddress is called when another node reaches this node's server. The cause may be that this node's host
// name now points elsewhere. If a new connection confirms that, the old one is marked for replacement.
func (n *Node) recheckAddress(boundRunID string) {
	ctx, cancel := n.withConnectTimeout(n.ctx)
	defer cancel()
	if runID, _ := n.describeServerAtAddress(ctx); runID != "" && runID+n.options.HashTag != boundRunID {
		n.mu.Lock()
		n.window.discardConn()
		n.mu.Unlock()
	}
}

// confirmSingleServer ends a handshake by recording its server as the node's. It returns an error if
// the address leads to several servers. secondRunID is the result of startSecondConnection.
func (n *Node) confirmSingleServer(ctx context.Context, conn *identifiedConn, secondRunID <-chan string) error {
	otherRunID := ""
	if secondRunID != nil {
		timeout := time.NewTimer(n.options.Timeout)
		defer timeout.Stop()
		select {
		case otherRunID = <-secondRunID:
		case <-timeout.C:
		}
	}
	disagree := otherRunID != "" && otherRunID != conn.runID
	if disagree {
		// The run IDs also differ if a single server restarted between the two connections. In that case the
		// first connection is broken, and this query fails.
		if _, err := servercheck.RunID(ctx, conn); err != nil {
			return err
		}
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if ctx.Err() == context.Canceled {
		return nodeerror.ErrTimeout // Another handshake may have reached a newer master meanwhile.
	}
	address := &n.address
	switch {
	case disagree:
		address.runID = ""
		address.sameServerChecksNeeded = sameServerChecksToTrustAddress
	case address.sameServerChecksNeeded > 0 && otherRunID != "":
		address.sameServerChecksNeeded--
	}
	if address.sameServerChecksNeeded > 0 {
		return errSeveralMasters
	}
	if address.runID != "" && address.runID != conn.runID {
		address.signalServerChanged()
		n.discardOpenConnLocked()
		address.untilServerChanges, address.signalServerChanged = context.WithCancel(n.ctx)
	}
	address.runID = conn.runID
	return nil
}

// discardOpenConnLocked keeps further batches from the open connection, if there is one. It leads to the old server.
func (n *Node) discardOpenConnLocked() {
	if n.window.conn == nil {
		return
	}
	n.window.discardConn()
	if n.window.isEmpty() {
		n.closeConnLocked()
	}
}
