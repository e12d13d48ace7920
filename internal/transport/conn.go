package transport

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/servercheck"
	"github.com/quorumlock/redlock/internal/wire"
)

// boundConn is a connection whose server is bound to a node.
type boundConn struct {
	driver.Conn
	node *Node
	// runID identifies the server. It is empty if the server hides it, or if there are many servers.
	runID string
	// boundAt is when the server was bound to the node.
	boundAt time.Time
	// serverRejected says that the server failed the handshake with a permanent error.
	serverRejected bool
	// waitingWorker is set during a handshake for which a worker's batch waits. Each reply then
	// restarts the node timeout of that batch.
	waitingWorker *worker
}

var errOtherServerReplied = errors.New(
	"another server answers than before: the address leads elsewhere now, or to several masters")

// Do sends a pipeline, and makes sure that the results come from the bound server.
func (c *boundConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	var err error
	if c.node.target.Pooled && c.runID != "" {
		err = c.doAndVerifyServer(ctx, commands, results)
	} else {
		err = c.Conn.Do(ctx, commands, results)
	}
	if c.waitingWorker != nil && nodeerror.ServerReplied(err) {
		c.node.recordProgress(c.waitingWorker)
	}
	return err
}

// doAndVerifyServer is Do for a client that may send each pipeline over another connection. It asks
// in the same pipeline which server replies, and discards the results of any other than the bound one.
func (c *boundConn) doAndVerifyServer(ctx context.Context, commands [][]any, results []wire.Result) error {
	allCommands := append([][]any{{"info", "server"}}, commands...)
	allResults := make([]wire.Result, len(allCommands))
	err := c.Conn.Do(ctx, allCommands, allResults)
	if info, ok := allResults[0].Value.(string); ok && servercheck.InfoField(info, "run_id") != c.runID {
		return errOtherServerReplied
	}
	copy(results, allResults[1:])
	return err
}

// Close closes the connection, and gives up its share in the binding.
func (c *boundConn) Close(reusable bool) {
	c.Conn.Close(reusable)
	c.node.options.Peers.Unbind(c.runID, c.node.member, c.serverRejected)
}
