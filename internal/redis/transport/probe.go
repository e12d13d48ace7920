package transport

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
)

// recordFailedBatchLocked counts a batch without a reply, and fails all calls if that opens the circuit.
func (n *Node) recordFailedBatchLocked(err error) {
	cause, permanent := n.facts.Explain(err)
	if !permanent && n.wasFrozenSinceLocked(n.deadlines.firstBatchTakenAt) {
		return
	}
	now := time.Now()
	outlastedStall := n.deadlines.waitsOutStalls() && !now.Before(n.deadlines.forStall())
	if opened := n.breaker.RecordFailedBatch(cause, permanent, outlastedStall, now); !opened {
		return
	}
	n.outage, n.endOutage = context.WithCancel(n.ctx)
	n.scheduleProbeLocked()
	n.startHeartbeatIfNeededLocked(now)
	n.failAllLocked(n.breaker.Err(), permanent)
	n.status.RecordDown(cause)
}

// ProbeUrgently has the node probed often for a while, if it refuses connections.
func (n *Node) ProbeUrgently() {
	if n.target.Pooled || n.target.Failover || n.facts.IsHashSlot() {
		return // Each probe would burden the application's own pool, the Sentinels, or the rest of the cluster.
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	// If the timer cannot be stopped, a probe is under way, and will schedule the next.
	if n.breaker.MarkUrgent(time.Now()) && n.probeTimer != nil && n.probeTimer.Stop() {
		n.scheduleProbeLocked()
	}
}

// emitStatusLocked schedules a call of OnStatusChange.
func (n *Node) emitStatusLocked(err error) {
	if n.options.OnStatusChange != nil {
		n.callbacks.add(func() { n.options.OnStatusChange(n.Addr(), err) })
	}
}

func (n *Node) scheduleProbeLocked() {
	if n.closed {
		return
	}
	outage := n.outage
	n.probeTimer = time.AfterFunc(time.Until(n.breaker.NextProbe()), func() { n.probe(outage) })
}

// probe tries a new connection while the circuit is open, and closes the circuit if that succeeds. It has no effect
// once outage is cancelled, because the circuit may have opened again by then, with probes of its own.
func (n *Node) probe(outage context.Context) {
	n.mu.Lock()
	if outage.Err() != nil {
		n.mu.Unlock()
		return
	}
	n.goroutines.Add(1)
	workerHandshakeEnded := n.workerHandshakeEnded
	n.mu.Unlock()
	defer n.goroutines.Done()
	if workerHandshakeEnded != nil {
		<-workerHandshakeEnded
	}

	began := time.Now()
	ctx, cancel := n.newStallConnectContext()
	defer cancel()
	stopWatchingOutage := context.AfterFunc(outage, cancel)
	defer stopWatchingOutage()
	conn, err := n.server.ConnectWithHedges(ctx, nil)
	if err == nil && n.facts.OmitsHandshake() {
		err = n.ping(ctx, conn) // No handshake has shown that the server is back.
	}

	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	if err == nil && outage.Err() == nil {
		n.closeCircuitLocked(conn)
		return
	}
	if conn != nil {
		conn.Close(false) // The address may belong to another server by now.
	}
	if outage.Err() != nil {
		return
	}
	// A server that rejects a client certificate may just hang up, and then the known cause says more.
	keepCause := n.breaker.IsPermanent() && n.target.TLS && nodeerror.IsClosedByServer(err)
	if err != nil && !keepCause {
		cause, permanent := n.facts.Explain(err)
		n.breaker.SetCause(cause, permanent)
		n.status.RecordDown(cause)
	}
	n.breaker.RecordFailedProbe(began, time.Now())
	n.scheduleProbeLocked()
}

// closeCircuitLocked lets requests through again, over the connection that the probe has made.
func (n *Node) closeCircuitLocked(conn *upstream.Conn) {
	n.adoptConnLocked(conn)
	n.resetBreakerLocked()
	n.makeAllReleasesDueLocked()
	n.status.RecordReconnect(conn.Abstention())
}

// resetBreakerLocked closes the circuit, forgets all failures, and ends the probes.
func (n *Node) resetBreakerLocked() {
	n.breaker.Reset()
	if n.outage != nil {
		n.endOutage()
		n.probeTimer.Stop()
	}
}
