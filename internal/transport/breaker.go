package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/servercheck"
)

const (
	// failedBatchesToOpenCircuit is the number of unanswered batches in a row that opens the circuit.
	failedBatchesToOpenCircuit = 3
	// minProbeDelay is the pause before the first probe. It doubles after each probe that fails.
	minProbeDelay = 50 * time.Millisecond
	// maxProbeDelay is the longest pause between two probes.
	maxProbeDelay = time.Second
)

// circuitBreaker keeps requests away from a node that does not reply. While the circuit is open,
// requests get the vote Unknown at once, so they cost no time and need no release. A probe in the
// background closes the circuit when the node is back. Load alone never opens it (R7).
type circuitBreaker struct {
	// consecutiveFailedBatches counts the batches in a row that got no reply.
	consecutiveFailedBatches int
	open                     bool
	openedAt                 time.Time
	// cause is the error that keeps the circuit open, as worded for the user.
	cause error
	// causeIsPermanent is true if nodeerror.Explain says so of cause. Callers get the verdict of isPermanent.
	causeIsPermanent bool
	// errWhileOpen is the error for requests while the circuit is open. It is made once, because there
	// may be thousands of them.
	errWhileOpen error
	// probeDelay is the pause before the next probe.
	probeDelay time.Duration
	probeTimer *time.Timer
}

// setCause records why the circuit is open.
func (b *circuitBreaker) setCause(cause error, permanent bool) {
	b.cause = cause
	b.causeIsPermanent = permanent
	b.errWhileOpen = fmt.Errorf("left out since %s: %w", b.openedAt.Format("15:04:05.000"), cause)
}

// recordFailedBatchLocked counts a batch without a reply. It opens the circuit after a few of them,
// and at once if the error is permanent.
func (n *Node) recordFailedBatchLocked(err error) {
	b := &n.breaker
	b.consecutiveFailedBatches++
	cause, permanent := n.explainError(err)
	if b.open || (b.consecutiveFailedBatches < failedBatchesToOpenCircuit && !permanent) {
		return
	}
	b.open = true
	b.openedAt = time.Now()
	b.setCause(cause, permanent)
	b.probeDelay = minProbeDelay
	n.scheduleProbeLocked()
	n.failAllLocked(b.errWhileOpen, permanent)
	n.status.RecordDown(b.cause)
}

// emitStatusLocked schedules a call of OnStatusChange.
func (n *Node) emitStatusLocked(err error) {
	if n.options.OnStatusChange != nil {
		n.afterUnlockLocked(func() { n.options.OnStatusChange(n.Addr(), err) })
	}
}

func (n *Node) scheduleProbeLocked() {
	if n.closed {
		return
	}
	b := &n.breaker
	if b.probeTimer == nil {
		b.probeTimer = time.AfterFunc(b.probeDelay, n.probe)
	} else {
		b.probeTimer.Reset(b.probeDelay)
	}
}

// probe tries a new connection while the circuit is open, and closes the circuit if that succeeds.
func (n *Node) probe() {
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		return
	}
	n.goroutines.Add(1)
	n.mu.Unlock()
	defer n.goroutines.Done()

	ctx, cancel := n.withConnectTimeout(n.ctx)
	defer cancel()
	conn, err := n.connect(ctx, nil)
	if err == nil && n.target.Cluster {
		_, err = servercheck.Query(ctx, conn, []any{"ping"}) // A Cluster has no handshake that would fail.
	}
	quarantined := err == nil && n.options.Guard && n.isInQuarantine(ctx, conn)

	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	if err == nil && !n.closed {
		n.closeCircuitLocked(conn, quarantined)
		return
	}
	if conn != nil {
		conn.Close(false) // The address may belong to another server by now.
	}
	b := &n.breaker
	// A server that rejects a client certificate may just hang up, and then the known cause says more.
	keepCause := b.causeIsPermanent && n.target.TLS && nodeerror.IsClosedByServer(err)
	if err != nil && !keepCause {
		b.setCause(n.explainError(err))
		n.status.RecordDown(b.cause)
	}
	b.probeDelay = min(2*b.probeDelay, maxProbeDelay)
	n.scheduleProbeLocked()
}

// isInQuarantine reports whether a server's epoch key shows that it has not yet caught up with the other nodes.
func (n *Node) isInQuarantine(ctx context.Context, conn driver.Conn) bool {
	values, _ := servercheck.Query(ctx, conn, []any{"get", n.space().Qualify(keyspace.Epoch)})
	epoch, ok := protocol.ParseEpoch(fmt.Sprint(values[0]))
	return ok && !epoch.CaughtUp
}

// closeCircuitLocked lets requests through again, over the connection that the probe has made.
func (n *Node) closeCircuitLocked(conn *identifiedConn, quarantined bool) {
	n.keepIdleConnLocked(conn)
	n.breaker = circuitBreaker{probeTimer: n.breaker.probeTimer}
	n.makeAllReleasesDueLocked()
	if quarantined {
		n.status.RecordUp(nodeerror.ErrDataLost)
	} else {
		n.status.RecordUp(nil)
	}
}
