package transport

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/servercheck"
)

// maxConnectTries limits the closed connections that one connect tries. It exceeds the number of idle connections
// that the go-redis adapter keeps.
const maxConnectTries = 4

// Check connects, and returns what is wrong with the node. nil means that the node is reachable, is
// a master that is fit for locks, and is listed only once.
func (n *Node) Check(ctx context.Context) error {
	ctx, cancel := n.withConnectTimeout(ctx)
	defer cancel()
	// The goroutine lets Check return in time even if the client library ignores ctx.
	result := make(chan error, 1)
	go func() { result <- n.connectAndKeepIdle(ctx) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		err, _ := n.explainError(nodeerror.ErrTimeout)
		return err
	}
}

// connectAndKeepIdle makes a connection, and keeps it for the next request.
func (n *Node) connectAndKeepIdle(ctx context.Context) error {
	if n.client.Closed() {
		return nodeerror.ErrClientClosed
	}
	conn, err := n.connect(ctx, nil)
	if err != nil {
		err, _ = n.explainError(err)
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.adoptConnLocked(conn)
	return nil
}

// CanGuard returns an error if the server lacks something that the restart guard needs. It changes
// nothing on the server.
func (n *Node) CanGuard(ctx context.Context) error {
	conn := n.client.Connect()
	server, err := servercheck.DescribeForGuard(ctx, conn)
	conn.Close(err == nil)
	if err != nil {
		return nodeerror.WithoutPassword(err)
	}
	return server.CheckDataIdentity(n.options.Witness)
}

// connectTimeout returns the time for making a connection to a server that does not stall. That takes several round
// trips, each of which may take a node timeout if the node is far away.
func (n *Node) connectTimeout() time.Duration { return 8 * n.options.Timeout }

// withConnectTimeout limits the time for making a connection that a caller waits for.
func (n *Node) withConnectTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, n.connectTimeout())
}

// newPatientConnectContext limits the time for a connection that waits for a silent server. A handshake costs the
// server far more than a request. If many clients gave theirs up and began new ones, a busy server would finish none.
func (n *Node) newPatientConnectContext() (context.Context, context.CancelFunc) {
	if n.mayHaveDouble() {
		// The checks of a handshake must not be old by its end, and another server may be the master by then (R18).
		return n.withConnectTimeout(n.patientCtx)
	}
	return context.WithTimeout(n.patientCtx, n.connectTimeout()+n.options.StallTimeout)
}

// connect makes the connection for the worker's batch. With a stall timeout, it tries again after each time-out until
// the window is abandoned, because the client gives up on a dial much sooner.
func (w *worker) connect() (*identifiedConn, error) {
	n := w.node
	if !n.waitsOutStalls() {
		ctx, cancel := n.withConnectTimeout(w.window.ctx)
		defer cancel()
		return n.connect(ctx, w.window)
	}
	for w.window.ctx.Err() == nil {
		began := time.Now()
		conn, err := w.connectPatiently()
		// A pool may return the time-out of an earlier dial at once, and asking it again would spin.
		if !isSilence(err) || time.Since(began) < n.options.Timeout {
			return conn, err
		}
	}
	return nil, nodeerror.ErrTimeout
}

// connectPatiently finishes its handshake even if the window is abandoned meanwhile. The connection then returns to the
// client's pool, where the next probe finds it: that probe waits for Node.workerHandshakeEnded.
func (w *worker) connectPatiently() (*identifiedConn, error) {
	n := w.node
	ctx, cancel := n.newPatientConnectContext()
	defer cancel()
	n.mu.Lock()
	n.workerHandshakeEnded = ctx.Done()
	n.mu.Unlock()
	return n.connectWithHedges(ctx, w.window)
}

// connect makes a connection and performs the handshake. waitingWindow is the window whose batch
// waits for the connection, or nil.
//
// The client's pool may hand out idle connections that the server has closed; go-redis cannot check them under
// TLS. The program's pool may also have some to a demoted master. Each failed handshake removes at least one from the pool,
// so connect tries again.
func (n *Node) connect(ctx context.Context, waitingWindow *window) (*identifiedConn, error) {
	for tries := 1; ; tries++ {
		conn, err := n.connectOnce(ctx, waitingWindow)
		if n.adaptToProxy(err) {
			continue
		}
		isStale := nodeerror.IsClosedByServer(err) || err == nodeerror.ErrReplica && n.mayDrainPool()
		mayHaveBeenIdle := isStale && n.everWorked.Load()
		if !mayHaveBeenIdle || tries == maxConnectTries || ctx.Err() != nil {
			return conn, err
		}
	}
}

// mayDrainPool reports whether the node may close connections of the program's pool now, to leave a demoted master. After a
// while it does so only at intervals, because the address may stay a replica from which the program reads.
func (n *Node) mayDrainPool() bool {
	const interval = 30 * time.Second
	n.mu.Lock()
	defer n.mu.Unlock()
	outage := time.Since(n.breaker.openedAt)
	isRecent := !n.breaker.isOpen || outage < successorSearchTime
	return n.target.Pooled && (isRecent || outage%interval < 2*maxProbeDelay)
}

// connectOnce takes one connection from the client, and performs the handshake.
func (n *Node) connectOnce(ctx context.Context, waitingWindow *window) (*identifiedConn, error) {
	conn := &identifiedConn{Conn: n.client.Connect(), node: n}
	if !n.target.Pooled {
		conn.duplex, _ = conn.Conn.(driver.DuplexConn)
	}
	if n.omitsHandshake.Load() {
		return conn, nil
	}
	conn.waitingWindow = waitingWindow
	err := n.handshake(ctx, conn)
	conn.waitingWindow = nil
	n.recordLayoutVerdict(err)
	if err != nil {
		_, conn.serverRejected = nodeerror.Explain(err)
		conn.Close(false)
		return nil, nodeerror.InHandshake(err)
	}
	n.everWorked.Store(true)
	return conn, nil
}
