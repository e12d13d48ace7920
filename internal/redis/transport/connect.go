package transport

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
)

// Check connects, and returns what is wrong with the node. nil means that the node is reachable, is a master that is
// suitable for locks, and is listed only once.
func (n *Node) Check(ctx context.Context) error {
	ctx, cancel := n.facts.WithConnectTimeout(ctx)
	defer cancel()
	// The goroutine lets Check return in time even if the client library ignores ctx.
	result := make(chan error, 1)
	go func() { result <- n.connectAndKeepIdle(ctx) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		err, _ := n.facts.Explain(nodeerror.ErrTimeout)
		return err
	}
}

// connectAndKeepIdle makes a connection, and keeps it for the next request.
func (n *Node) connectAndKeepIdle(ctx context.Context) error {
	if n.client.Closed() {
		return nodeerror.ErrClientClosed
	}
	conn, err := n.server.Connect(ctx, nil)
	if err != nil {
		err, _ = n.facts.Explain(err)
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.adoptConnLocked(conn)
	return nil
}

// newStallConnectContext limits the time for a connection that waits for a silent server. A handshake costs the
// server far more than a request. If many clients gave theirs up and began new ones, a busy server would finish none.
func (n *Node) newStallConnectContext() (context.Context, context.CancelFunc) {
	if n.facts.MayBeReplaced() {
		// The checks of a handshake must not be old by its end, and another server may be the master by then (R18).
		return n.facts.WithConnectTimeout(n.deadlineOnlyCtx)
	}
	return context.WithTimeout(n.deadlineOnlyCtx, n.facts.ConnectTimeout()+n.options.StallTimeout)
}

// connect makes the connection for the worker's batch.
func (w *worker) connect() (*upstream.Conn, error) {
	conn, err := w.connectWithinTimeout()
	if isSilence(err) && w.window.ctx.Err() == nil && w.node.hasJustThawed() {
		// The client may have joined a dial or a question to a Sentinel whose time ran out during the freeze.
		return w.connectWithinTimeout()
	}
	return conn, err
}

// connectWithinTimeout makes a connection. With a stall timeout, it tries again after each timeout until the window is
// abandoned, because the client gives up on a dial much sooner.
func (w *worker) connectWithinTimeout() (*upstream.Conn, error) {
	n := w.node
	if !n.deadlines.waitsOutStalls() {
		ctx, cancel := n.facts.WithConnectTimeout(w.window.ctx)
		defer cancel()
		return n.server.Connect(ctx, w.timeoutRestarter())
	}
	for w.window.ctx.Err() == nil {
		began := time.Now()
		conn, err := w.connectThroughStall()
		// A pool may return the timeout of an earlier dial at once, and asking it again would spin.
		if !isSilence(err) || time.Since(began) < n.options.Timeout {
			return conn, err
		}
	}
	return nil, nodeerror.ErrTimeout
}

// connectThroughStall finishes its handshake even if the window is abandoned meanwhile. The connection then returns to
// the client's pool, where the next probe finds it: that probe waits for Node.workerHandshakeEnded.
func (w *worker) connectThroughStall() (*upstream.Conn, error) {
	n := w.node
	ctx, cancel := n.newStallConnectContext()
	defer cancel()
	n.mu.Lock()
	n.workerHandshakeEnded = ctx.Done()
	n.mu.Unlock()
	return n.server.ConnectWithHedges(ctx, w.timeoutRestarter())
}

// timeoutRestarter returns a function that restarts the timeout of the worker's batch. A handshake calls it after each reply.
func (w *worker) timeoutRestarter() func() {
	win := w.window // A hedged handshake may still be running after the worker has left this window.
	return func() { w.node.restartTimeoutIfCurrent(win) }
}
