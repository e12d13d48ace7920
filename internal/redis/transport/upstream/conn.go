package upstream

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Conn is a connection whose server is bound to one node: no other node may count that server's votes.
type Conn struct {
	// raw is the client library's connection. It is not embedded, so that other packages cannot bypass the checks in Do.
	raw driver.Conn
	// duplex is the same connection as raw if it supports several batches in flight, and nil otherwise.
	duplex driver.DuplexConn
	facts  *Facts
	// runID identifies the server. It is empty if the server hides it, or if there are many servers. For a hash slot
	// it ends with the slot's tag, because two hash slots on one server have a vote each.
	runID string
	// ownerName names the server of a hash slot in the slot's owner record.
	ownerName string
	// serverIdentifiedAt is a time after which no other node has owned the server. It may be zero.
	serverIdentifiedAt time.Time
	// abstention is the reason why the server did not vote at the handshake, or nil.
	abstention error
	// isMiniredis says that the server is that test double, and so gets no restart guard.
	isMiniredis bool
	// serverRejected is true if the handshake with the server failed with a permanent error.
	serverRejected bool
	// onReply is the callback that was passed to Connect. It is set only during the handshake.
	onReply func()
}

// ErrOtherServerReplied means that the results of a pipeline were discarded, because they did not come from the server
// that the handshake identified.
var ErrOtherServerReplied = errors.New(
	"a different server responded: the address now points to another server, or routes to multiple masters")

// Do sends a pipeline, and makes sure that the results come from the server that the handshake identified.
func (c *Conn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	c.facts.trimKeysForHooks(ctx, commands)
	var err error
	switch {
	case c.isMiniredis:
		err = c.doAndVerifyMiniredis(ctx, commands, results)
	case c.facts.target.Pooled && c.runID != "":
		err = c.doAndVerifyServer(ctx, commands, results)
	default:
		err = c.raw.Do(ctx, commands, results)
	}
	c.explainForHashSlot(results, err)
	if c.onReply != nil && nodeerror.ServerReplied(err) {
		c.onReply()
	}
	return err
}

// Exchange is Do for a batch. It calls onWritten only if the connection can take the next batch before this one is answered.
func (c *Conn) Exchange(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) error {
	if c.duplex == nil {
		return c.Do(ctx, commands, results)
	}
	c.facts.trimKeysForHooks(ctx, commands)
	err := c.duplex.Exchange(ctx, commands, results, onWritten)
	c.explainForHashSlot(results, err)
	return err
}

// Direct returns the connection for a direct send, or nil if none is possible. A direct send bypasses Exchange, so it is
// possible only if Exchange has nothing to add: without hooks, and if the node is not a hash slot.
func (c *Conn) Direct() driver.DirectConn {
	direct, ok := c.duplex.(driver.DirectConn)
	if !ok || c.facts.hashSlot != nil || !direct.CanExchangeDirectly() {
		return nil
	}
	return direct
}

// explainForHashSlot rewords the errors of a pipeline that has returned err, if the node is a hash slot.
func (c *Conn) explainForHashSlot(results []wire.Result, err error) {
	if err == nil || c.facts.hashSlot == nil {
		return
	}
	for i := range results {
		results[i].Err = nodeerror.ForHashSlot(results[i].Err)
	}
}

// doAndVerifyServer is Do for a pooled client, which may use a different connection each time. It adds INFO to
// the pipeline, and discards the results if they come from a server other than c.runID.
func (c *Conn) doAndVerifyServer(ctx context.Context, commands [][]any, results []wire.Result) error {
	allCommands := append([][]any{{"info", "server"}}, commands...)
	allResults := make([]wire.Result, len(allCommands))
	err := c.raw.Do(ctx, allCommands, allResults)
	if servercheck.IsStray(allCommands[0], allResults[0]) {
		return nodeerror.ErrStrayReply
	}
	if info, ok := allResults[0].Value.(string); ok && servercheck.InfoField(info, "run_id") != c.runID {
		return ErrOtherServerReplied
	}
	copy(results, allResults[1:])
	return err
}

// Close closes the connection, and tells the peer group that this node has one connection less to the server.
func (c *Conn) Close(reusable bool) {
	c.raw.Close(reusable)
	c.facts.options.Peers.Unbind(c.runID, c.facts.member, c.serverRejected)
}

// RunID returns the server's run_id, followed by the hash tag if the node is a hash slot. It is empty if the server
// hides its run_id, or if any of several servers may reply.
func (c *Conn) RunID() string { return c.runID }

// ServerIdentifiedAt returns a time since which the server has belonged to no other node. On an older request, the
// server may already have voted for another node (R8). The time may be zero.
func (c *Conn) ServerIdentifiedAt() time.Time { return c.serverIdentifiedAt }

// Abstention returns the reason why the server did not vote at the handshake, or nil.
func (c *Conn) Abstention() error { return c.abstention }

// IsDuplex reports whether the connection can have several batches in flight.
func (c *Conn) IsDuplex() bool { return c.duplex != nil }

// RunsEverything reports whether the server supports every request, so that the caller can skip [Conn.CheckCanRun].
func (c *Conn) RunsEverything() bool {
	return c.facts.Placement() == keyspace.OneServer && !c.isMiniredis
}

// CheckCanRun returns an error if the server cannot run the script of a request.
func (c *Conn) CheckCanRun(req *protocol.Request) error {
	return cmp.Or(checkPlacement(c.facts.Placement(), req), c.checkMiniredisCanRun(req))
}

// CanSkipHooks reports whether the application's client has hooks that a pipeline can bypass with [driver.WithoutHooks].
func (c *Conn) CanSkipHooks() bool {
	skipper, ok := c.raw.(driver.HookSkipper)
	return ok && c.facts.hookEffect.Load() != nil && skipper.CanSkipHooks()
}

// Linger sets whether closing the connection still delivers unanswered requests, instead of resetting the socket. It
// does nothing unless the underlying connection is a [driver.Lingerer].
func (c *Conn) Linger(lingers bool) {
	if lingerer, ok := c.raw.(driver.Lingerer); ok {
		lingerer.Linger(lingers)
	}
}

// ConfigureEncoder gives an encoder the rules of the node, with what was learnt from the servers.
func (c *Conn) ConfigureEncoder(encoder *wire.Encoder) {
	rules := *c.facts.Rules()
	rules.Lag = c.facts.FailoverLag()
	rules.Witness = c.facts.usesWitness.Load()
	if c.isMiniredis {
		rules.Guard = false
		rules.Sentinel = false
	}
	encoder.Configure(rules, c.facts.MaxTTL(), c.facts.evictionState.Load().(wire.EvictionState))
}

// runScript sends the command of one script outside any batch, and returns its checked result.
func runScript(ctx context.Context, conn driver.Conn, command []any, receipt wire.Receipt) wire.Result {
	values, err := servercheck.Query(ctx, conn, command)
	return receipt.Check(wire.Result{Value: values[0], Err: err})
}
