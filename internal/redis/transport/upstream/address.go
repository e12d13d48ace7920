package upstream

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// address tracks the server to which the node's address leads.
//
// The address of a load balancer leads to several masters. Clients that list it would get different
// masters, and all be granted the same lock (R8). Only connections that are open at the same time
// reveal that, so the first handshake with a server opens a second connection and compares the two.
type address struct {
	*common
	// runID identifies the server of the last handshake. It is empty if no server is known.
	runID string
	// sameServerChecksNeeded is set when two connections have reached different servers. It counts down the handshakes
	// in a row whose two connections must reach one server before the address is trusted again.
	sameServerChecksNeeded int
	// untilServerChanges is cancelled when a handshake reaches a server other than runID. That ends the subscriptions
	// to the old server.
	untilServerChanges  context.Context
	signalServerChanged context.CancelFunc
	// endpoint knows which master was replaced last, which tells a failover from a load balancer.
	endpoint *endpoint
}

// sameServerChecksToTrustAddress is how many times in a row two connections must reach one server before a suspect
// address is trusted again. Once is not enough: a load balancer may pick the same master twice.
const sameServerChecksToTrustAddress = 20

var errSeveralMasters = fmt.Errorf("%w: the address routes to multiple masters (for example, "+
	"through a load balancer), so a lock can have multiple holders: "+
	"use a separate address for each master (in Kubernetes, one Service per master)", nodeerror.ErrClientConfig)

// RunIDLocked returns the [Conn.RunID] of the last successful handshake, or "" if no server is known.
func (s *Server) RunIDLocked() string { return s.address.runID }

// startSecondConnection opens a second connection in the background, to detect a load balancer. runID is the
// server of the first connection, and the channel delivers that of the second. The channel is nil if no
// comparison is needed or possible.
func (a *address) startSecondConnection(ctx context.Context, runID string) <-chan string {
	a.mu.Lock()
	knownRunID := a.runID
	isLeavingKnownServer := knownRunID == a.endpoint.replaced.runID
	a.mu.Unlock()
	switch {
	case runID == knownRunID, runID == "":
		return nil
	case a.target.Failover, a.hashSlot != nil: // Sentinel or the cluster may name another master in between.
		return nil
	case knownRunID != "" && a.target.Pooled: // The pool may still have connections to the previous server.
		return nil
	}
	secondRunID := make(chan string, 1)
	hasWorked := a.everWorked.Load()
	go func() {
		otherRunID, other := a.describeServerViaPoolIfAny(ctx)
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

// recheckAddress is called when another node reaches this node's server. The cause may be that this node's host
// name now points elsewhere. If a new connection confirms that, the old one is marked for replacement.
func (a *address) recheckAddress(boundRunID string) {
	ctx, cancel := a.WithConnectTimeout(a.ctx)
	defer cancel()
	if runID, _ := a.describeServerViaPoolIfAny(ctx); runID != "" && runID+a.options.HashTag != boundRunID {
		a.mu.Lock()
		a.transport.ReconnectLocked(NewSocket)
		a.mu.Unlock()
	}
}

// confirmSingleServer ends a handshake by recording its server as the node's. It returns an error if
// the address leads to several servers. secondRunID is the result of startSecondConnection.
func (a *address) confirmSingleServer(ctx context.Context, conn *Conn, secondRunID <-chan string) error {
	otherRunID := ""
	if secondRunID != nil {
		timeout := time.NewTimer(a.options.Timeout)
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

	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() == context.Canceled {
		return nodeerror.ErrTimeout // Another handshake may have reached a newer master meanwhile.
	}
	switch {
	case disagree:
		a.runID = ""
		a.sameServerChecksNeeded = sameServerChecksToTrustAddress
	case a.sameServerChecksNeeded > 0 && otherRunID != "":
		a.sameServerChecksNeeded--
	}
	if a.sameServerChecksNeeded > 0 {
		return errSeveralMasters
	}
	if a.runID != "" && a.runID != conn.runID {
		a.signalServerChanged()
		a.transport.ReconnectLocked(LeaveOldServer)
		a.untilServerChanges, a.signalServerChanged = context.WithCancel(a.ctx)
	}
	a.runID = conn.runID
	return nil
}

// describeServerViaPoolIfAny asks the server of a pooled connection, or of a new one if the client is not pooled. A wrapper
// may send its commands to another address than the client inside it, and that must not be taken for a load balancer.
func (f *Facts) describeServerViaPoolIfAny(ctx context.Context) (runID string, replication servercheck.Replication) {
	if f.target.Pooled {
		return describeAndClose(ctx, f.client.Connect())
	}
	return f.describeServerViaNewConnection(ctx)
}

// describeServerViaNewConnection makes a new connection if the client can, and asks its server. runID is empty on failure.
func (f *Facts) describeServerViaNewConnection(ctx context.Context) (runID string, replication servercheck.Replication) {
	if client, ok := f.client.(driver.UnpooledConnector); ok {
		return describeAndClose(ctx, client.ConnectUnpooled())
	}
	return describeAndClose(ctx, f.client.Connect())
}

func describeAndClose(ctx context.Context, conn driver.Conn) (runID string, replication servercheck.Replication) {
	defer conn.Close(false)
	values, _ := servercheck.Query(ctx, conn, []any{"info", "server"}, []any{"info", "replication"})
	return servercheck.InfoField(fmt.Sprint(values[0]), "run_id"), servercheck.ParseReplication(fmt.Sprint(values[1]))
}

// currentServer returns the run_id of the server that gets the node's requests, and a context that
// ends when they go to another server.
func (a *address) currentServer() (runID string, sameServer context.Context) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.runID, a.untilServerChanges
}
