package transport

import (
	"context"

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
	n.keepIdleConnLocked(conn)
	return nil
}

// CanGuard returns an error if the server lacks something that the restart guard needs. It changes
// nothing on the server.
func (n *Node) CanGuard(ctx context.Context) error {
	conn := n.client.Connect()
	server, err := servercheck.DescribeForGuard(ctx, conn)
	conn.Close(err == nil)
	if err != nil {
		return err
	}
	return server.CheckDataIdentity(n.options.Witness)
}

// withConnectTimeout limits the time for making a connection. That takes several round trips, each
// of which may take a node timeout if the node is far away.
func (n *Node) withConnectTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, 8*n.options.Timeout)
}

// connect makes a connection and performs the handshake. waitingWorker is the worker whose batch
// waits for the connection, or nil.
//
// The client's pool may hand out idle connections that the server has closed; go-redis cannot check them under
// TLS. Each failed handshake removes one from the pool, so connect tries again.
func (n *Node) connect(ctx context.Context, waitingWorker *worker) (*identifiedConn, error) {
	for tries := 1; ; tries++ {
		conn, err := n.connectOnce(ctx, waitingWorker)
		mayHaveBeenIdle := nodeerror.IsClosedByServer(err) && n.everWorked.Load()
		if !mayHaveBeenIdle || tries == maxConnectTries || ctx.Err() != nil {
			return conn, err
		}
	}
}

// connectOnce takes one connection from the client, and performs the handshake.
func (n *Node) connectOnce(ctx context.Context, waitingWorker *worker) (*identifiedConn, error) {
	conn := &identifiedConn{Conn: n.client.Connect(), node: n}
	if n.target.Cluster {
		return conn, nil // Any of many servers may reply, so a handshake with one would prove nothing.
	}
	conn.waitingWorker = waitingWorker
	err := n.handshake(ctx, conn)
	conn.waitingWorker = nil
	n.recordLayoutVerdict(err)
	if err != nil {
		_, conn.serverRejected = nodeerror.Explain(err)
		conn.Close(false)
		return nil, err
	}
	n.everWorked.Store(true)
	return conn, nil
}
