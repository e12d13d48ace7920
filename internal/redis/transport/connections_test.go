package transport_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/model"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// nodeTimeout is the node timeout of the tests in this file.
const nodeTimeout = 100 * time.Millisecond

// serverState is the state of the server behind a grantingClient.
type serverState struct {
	// runIDs are the run_id values that INFO reports in rotation. Multiple values simulate multiple servers.
	runIDs []string
	// mode and role are the values of redis_mode and role in INFO.
	mode, role string
	// latency is the time that every batch takes.
	latency time.Duration
	// failure, if set, is the connection error that every batch returns.
	failure error
}

// grantingClient is a node.Client whose server completes the handshake and grants every acquire.
type grantingClient struct {
	target node.Target
	// openConns counts the connections that the node has opened and not yet closed.
	openConns atomic.Int32

	mu     sync.Mutex
	server serverState
	// infoCalls counts the INFO server commands, and selects the next of the runIDs.
	infoCalls int
	// echoText is the text that the node first published to test its subscription.
	echoText string
}

func newGrantingClient(target node.Target) *grantingClient {
	server := serverState{runIDs: []string{"first"}, mode: "standalone", role: "master"}
	return &grantingClient{target: target, server: server}
}

// newNode returns a node that uses the client and is closed at the end of the test.
func (c *grantingClient) newNode(t *testing.T) *transport.Router {
	n := transport.NewRouter(c, nodeapi.Options{Name: "granting", Timeout: nodeTimeout, Peers: peers.NewGroup()})
	t.Cleanup(n.Close)
	return n
}

func (c *grantingClient) changeServer(change func(*serverState)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.server)
}

func (c *grantingClient) Target() node.Target { return c.target }
func (c *grantingClient) Closed() bool        { return false }
func (c *grantingClient) Close()              {}

func (c *grantingClient) Connect() node.Conn {
	c.openConns.Add(1)
	return grantingConn{client: c}
}

// Subscribe holds the echo text back until the subscription ends, like a client library that had
// already read the message at that moment.
func (c *grantingClient) Subscribe(ctx context.Context, _ string, _ time.Duration, up func(), deliver func(string)) error {
	up()
	<-ctx.Done()
	c.mu.Lock()
	text := c.echoText
	c.mu.Unlock()
	deliver(text)
	return ctx.Err()
}

// reply returns the server's reply to one command. The caller holds c.mu.
func (c *grantingClient) reply(words []any) any {
	if words[0] == "info" && words[1] == "server" {
		c.infoCalls++
		runID := c.server.runIDs[c.infoCalls%len(c.server.runIDs)]
		return fmt.Sprintf("redis_mode:%s\nrun_id:%s\n", c.server.mode, runID)
	}
	if words[0] == "info" {
		return "role:" + c.server.role
	}
	command, ok := wire.ParseCommand(words)
	if !ok {
		return []any{} // The handshake asks which commands are missing.
	}
	if command.Op == protocol.OpEcho {
		if c.echoText == "" {
			c.echoText = command.Requests[0].Next
		}
		return model.WithReceipt(wire.ReceiptOf(words), command, []any{int64(1)})
	}
	return model.WithReceipt(wire.ReceiptOf(words), command, slices.Repeat([]any{int64(0)}, len(command.Requests)))
}

// grantingConn is a connection of a grantingClient.
type grantingConn struct{ client *grantingClient }

func (c grantingConn) Close(bool) { c.client.openConns.Add(-1) }

func (c grantingConn) Do(_ context.Context, commands [][]any, results []node.Result) error {
	c.client.mu.Lock()
	server := c.client.server
	if server.failure == nil {
		for i, words := range commands {
			results[i].Value = c.client.reply(words)
		}
	}
	c.client.mu.Unlock()
	time.Sleep(server.latency)
	return server.failure
}

// sendAcquire sends an acquire to the node and waits for the reply.
func sendAcquire(n nodeapi.Node) protocol.Reply {
	replies := make(chan protocol.Reply, 1)
	request := protocol.Request{Op: protocol.OpAcquire, Key: "key", Value: "value", TTL: time.Second}
	n.Send(request, func(reply protocol.Reply) { replies <- reply })
	return <-replies
}

// A wrapper can hide that its client talks to a Redis Cluster. The node learns that from INFO, and
// then accepts that a different server answers each time.
func TestPooledClientOfAClusterAcceptsEveryServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newGrantingClient(node.Target{Pooled: true})
		client.changeServer(func(s *serverState) {
			s.mode = "cluster"
			s.runIDs = []string{"first", "second", "third"}
		})
		n := client.newNode(t)
		for range 3 {
			if reply := sendAcquire(n); reply.Vote != quorum.Granted {
				t.Fatalf("vote %v with error %v, want a grant", reply.Vote, reply.Err)
			}
		}
	})
}

// While a Redis Cluster is down, every health probe closes the connection that it opened.
func TestFailedProbesLeaveNoConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newGrantingClient(node.Target{Cluster: true})
		client.changeServer(func(s *serverState) { s.failure = io.EOF })
		n := client.newNode(t)
		for range 3 { // Three failures open the circuit breaker, which starts the probes.
			sendAcquire(n)
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if open := client.openConns.Load(); open != 0 {
			t.Errorf("%d connections are open, want none", open)
		}
	})
}

// A handshake that finishes after Close must close its connection, because nothing else would.
func TestCloseDuringCheckLeavesNoConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newGrantingClient(node.Target{})
		client.changeServer(func(s *serverState) { s.latency = 10 * time.Millisecond })
		n := client.newNode(t)
		time.AfterFunc(time.Millisecond, n.Close)
		_ = n.Check(t.Context()) // Either result is right for a node that is being closed.
		time.Sleep(nodeTimeout)
		if open := client.openConns.Load(); open != 0 {
			t.Errorf("%d connections are open, want none", open)
		}
	})
}

// While the circuit breaker is open, requests fail with the most recent error. With TLS, however, EOF does not replace
// a permanent error, because a server that rejects a certificate sometimes just closes the connection.
func TestEOFReplacesPermanentErrorUnlessTLS(t *testing.T) {
	for usesTLS, want := range map[bool]error{false: io.EOF, true: node.ErrReplica} {
		synctest.Test(t, func(t *testing.T) {
			client := newGrantingClient(node.Target{TLS: usesTLS})
			client.changeServer(func(s *serverState) { s.role = "slave" })
			n := client.newNode(t)
			if reply := sendAcquire(n); !errors.Is(reply.Err, node.ErrReplica) {
				t.Fatalf("TLS %t: error %v, want ErrReplica", usesTLS, reply.Err)
			}
			client.changeServer(func(s *serverState) { s.failure = io.EOF })
			time.Sleep(time.Second)
			if reply := sendAcquire(n); !errors.Is(reply.Err, want) || reply.Permanent != usesTLS {
				t.Errorf("TLS %t: error %v, permanent %t, want %v", usesTLS, reply.Err, reply.Permanent, want)
			}
		})
	}
}

// A node verifies a subscription by publishing an echo message. The fake client delivers the echo only after the server
// has been replaced. The subscription must not be reported as working, or waiters would rely on messages that never
// come.
func TestSubscriptionToAReplacedServerIsNotReportedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newGrantingClient(node.Target{})
		n := client.newNode(t)
		var reports atomic.Int32
		stop, _ := n.Listen("locker", func(protocol.Message) {}, func(bool) { reports.Add(1) })
		defer stop()
		synctest.Wait()

		client.changeServer(func(s *serverState) { s.runIDs = []string{"second"} })
		if err := n.Check(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := reports.Load(); got != 0 {
			t.Errorf("%d reports about the subscription, want none", got)
		}
	})
}
