// Package conformance is the test suite that every implementation of node.Client must pass. The adapters for go-redis,
// rueidis and valkey-go run it.
package conformance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	ttl = time.Minute
	// longTimeout is long enough for any reply on a busy machine.
	longTimeout = 5 * time.Second
	// shortTimeout is for tests that wait for a timeout to expire.
	shortTimeout = 500 * time.Millisecond
	// hangTimeout limits each wait of a test.
	hangTimeout = 2 * longTimeout
	// proposedToken is the fencing token that requests propose.
	proposedToken = 7
)

// fixture is a node whose client is under test.
type fixture struct {
	*testing.T
	*transport.Router
	server *redlocktest.Node
	// slowWrites delays every write of the client, as on a busy machine.
	slowWrites atomic.Bool
	// exited drops every write of the client, as if its process had exited.
	exited atomic.Bool
	// dials counts the connections of dialCorruptingReceipts. The first faultyDials of them send wrong receipts.
	dials, faultyDials atomic.Int32
}

// Dial opens the connections of the client under test.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// Test runs the tests of basic node behaviour on embedded and on real servers. newNode returns a node that uses the
// client under test.
func Test(t *testing.T, newNode func(n *redlocktest.Node, o nodeapi.Options, dial Dial) *transport.Router) {
	tests := map[string]func(*fixture){
		"operations":   testOperations,
		"polls":        testPolls,
		"order":        testOrder,
		"unresponsive": testUnresponsiveServer,
		"restarts":     testRestarts,
		"messages":     testMessages,
		"exit":         testProcessExit,
		"receipts":     testReceipts,
	}
	for kind, opts := range map[string][]redlocktest.Option{"embedded": nil, "processes": {redlocktest.Processes()}} {
		for name, test := range tests {
			t.Run(kind+"/"+name, func(t *testing.T) {
				t.Parallel()
				if kind == "processes" {
					redlocktest.RequireServer(t)
				}
				f := &fixture{T: t, server: redlocktest.New(t, 1, append(opts, redlocktest.Proxied())...).Node(0)}
				o := nodeapi.Options{Timeout: longTimeout, Peers: peers.NewGroup(), Rules: protocol.Rules{Fencing: true, N: 1, MaxTTL: ttl}}
				dial := new(net.Dialer).DialContext
				switch name {
				case "unresponsive", "restarts":
					o.Timeout = shortTimeout
				case "receipts":
					dial = f.dialCorruptingReceipts
				case "exit":
					dial = f.dialUntilExit
				}
				f.Router = newNode(f.server, o, dial)
				t.Cleanup(f.Close)
				test(f)
			})
		}
	}
}

func request(op protocol.Op, key, value string) protocol.Request {
	all := []protocol.Entry{{Key: key + "1", Value: value + "1"}, {Key: key + "2", Value: value + "2"}}
	return protocol.Request{Op: op, Key: key, Value: value, TTL: ttl, Token: proposedToken, Live: longTimeout, All: all}
}

func (f *fixture) send(op protocol.Op, key, value string) <-chan protocol.Reply {
	return f.sendRequest(request(op, key, value))
}

func (f *fixture) sendRequest(req protocol.Request) <-chan protocol.Reply {
	replies := make(chan protocol.Reply, 1)
	f.Send(req, func(r protocol.Reply) { replies <- r })
	return replies
}

func mustReceive[T any](f *fixture, from <-chan T) (v T) {
	f.Helper()
	select {
	case v = <-from:
	case <-time.After(hangTimeout):
		f.Fatalf("timed out waiting for a %T", v)
	}
	return v
}

// requireTrue stops the test and prints got unless ok is true.
func (f *fixture) requireTrue(ok bool, got ...any) {
	f.Helper()
	if !ok {
		f.Fatalf("got %+v", got)
	}
}

// requireVote sends a request, checks the node's vote, and returns the reply.
func (f *fixture) requireVote(op protocol.Op, key, value string, want quorum.Vote) protocol.Reply {
	f.Helper()
	r := mustReceive(f, f.send(op, key, value))
	if r.Vote != want {
		f.Fatalf("%v %s: got %+v, want the vote %v", op, key, r, want)
	}
	return r
}

// waitForGrant retries a request with the key "k" and the value "mine" until the node grants it.
func (f *fixture) waitForGrant(op protocol.Op) {
	f.Helper()
	require.Eventually(f.T, hangTimeout, "the node grants the request", func() bool {
		return mustReceive(f, f.send(op, "k", "mine")).Vote == quorum.Granted
	})
}

// testOperations checks that the client parses every shape of reply. A server error must reach the caller without
// affecting other requests.
func testOperations(f *fixture) {
	f.server.Client().RPush(f.Context(), "list", "x")
	r := f.requireVote(protocol.OpAcquire, "list", "mine", quorum.Unknown)
	f.requireTrue(r.Permanent && strings.Contains(r.Err.Error(), "WRONGTYPE"), r)
	r = f.requireVote(protocol.OpAcquire, "k", "mine", quorum.Granted)
	require.Equal(f.T, "token", r.Token, proposedToken)
	r = f.requireVote(protocol.OpAcquire, "k", "other", quorum.Refused)
	f.requireTrue(r.Holder == "mine" && r.Left > 0 && r.Left <= ttl, r)
	f.requireVote(protocol.OpCheckHolder, "k", "mine", quorum.Granted)
	f.requireVote(protocol.OpCheckHolder, "free", "mine", quorum.Refused)
	f.requireVote(protocol.OpExtend, "k", "mine", quorum.Granted)
	f.requireVote(protocol.OpExtend, "k", "other", quorum.Refused)
	f.requireVote(protocol.OpRelease, "k", "other", quorum.Refused)
	f.requireVote(protocol.OpInspect, "k", "", quorum.Granted)
	f.requireVote(protocol.OpRelease, "k", "mine", quorum.Granted)
	f.requireVote(protocol.OpInspect, "k", "", quorum.Refused)
	f.requireVote(protocol.OpAcquireAll, "k", "mine", quorum.Granted)
}

// testPolls checks that the client parses the nested lists in a Poll reply, including empty lists. Two Lockers poll a
// semaphore with three permits. The second Locker must see the first one's queue entry, and its own permit.
func testPolls(f *fixture) {
	const family, first, second = "{s}:permit", "AAAAAAAAAAA", "BBBBBBBBBBB"
	poll := func(locker string, entry protocol.QueueEntry) protocol.Reply {
		entry.Live = ttl
		return mustReceive(f, f.sendRequest(protocol.Request{Op: protocol.OpPoll, Key: family, Slots: 3, Value: locker, QueueEntries: []protocol.QueueEntry{entry}}))
	}
	other := protocol.QueueEntry{Waiter: protocol.WaiterName(first+"waits", ttl), Ticket: 1_800_000_000_000_001}
	r := poll(first, other)
	f.requireTrue(r.Vote == quorum.Granted && slices.Equal(r.Free, []int{0, 1, 2}) && r.QueueEntries == nil && r.Handed == nil && r.Left < 0, r)

	handed := protocol.Entry{Key: keyspace.Slot(family, 1), Value: second + "waits"}
	f.requireVote(protocol.OpAcquire, handed.Key, handed.Value, quorum.Granted)
	r = poll(second, protocol.QueueEntry{Waiter: protocol.WaiterName(handed.Value, ttl), Ticket: 1})
	f.requireTrue(r.Vote == quorum.Granted && slices.Equal(r.Free, []int{0, 2}) && r.Token == proposedToken && r.Left > 0 && r.Now > 0, r)
	f.requireTrue(slices.Equal(r.QueueEntries, []protocol.QueueEntry{other}) && slices.Equal(r.Handed, []protocol.Entry{handed}), r)
}

// testOrder checks that requests are executed in the order in which they were sent, in batches too.
func testOrder(f *fixture) {
	var all []<-chan protocol.Reply
	for i := range 500 {
		all = append(all, f.send(protocol.OpAcquire, "k", fmt.Sprint("v", i)), f.send(protocol.OpRelease, "k", fmt.Sprint("v", i)))
	}
	for i, replies := range all {
		r := mustReceive(f, replies)
		f.requireTrue(r.Vote == quorum.Granted || errors.Is(r.Err, node.ErrWithdrawn), i, r)
	}
}

// testUnresponsiveServer checks that a request to a partitioned server times out, and that the node votes again when
// the partition heals.
func testUnresponsiveServer(f *fixture) {
	f.waitForGrant(protocol.OpAcquire)
	f.server.Cut()
	began := time.Now()
	r := f.requireVote(protocol.OpExtend, "k", "mine", quorum.Unknown)
	f.requireTrue(time.Since(began) <= longTimeout && errors.Is(r.Err, node.ErrTimeout), time.Since(began), r)
	f.server.Mend()
	f.waitForGrant(protocol.OpExtend)
}

// testRestarts checks that the node works after a restart, which deletes the scripts and breaks the
// connection. The client must not replace an idle connection unnoticed, because the node has to
// learn which server it talks to.
func testRestarts(f *fixture) {
	f.waitForGrant(protocol.OpAcquire)
	f.server.Kill()
	f.requireTrue(f.requireVote(protocol.OpAcquire, "k2", "mine", quorum.Unknown).Err != nil, "no error from a killed server")
	for _, idle := range []time.Duration{0, 4 * shortTimeout} { // Some libraries check idle connections periodically.
		require.NoError(f.T, f.server.RestartEmpty())
		time.Sleep(idle)
		f.waitForGrant(protocol.OpAcquire)
		id, _, _ := strings.Cut(f.Server(), "/")
		f.requireTrue(id != "" && strings.Contains(f.server.Client().Info(f.Context(), "server").Val(), "run_id:"+id), "a stale run_id:", id)
	}
}

// testMessages checks that a waiter gets a message when the key is free.
func testMessages(f *fixture) {
	const locker = "AAAAAAAAAAA"
	messages := make(chan protocol.Message, 9)
	subscribed := make(chan bool, 9)
	stop, ok := f.Listen(locker, func(m protocol.Message) { messages <- m }, func(active bool) { subscribed <- active })
	f.requireTrue(ok && mustReceive(f, subscribed), "no subscription")
	defer stop()
	f.requireVote(protocol.OpAcquire, "k", "mine", quorum.Granted)
	entry := protocol.QueueEntry{Waiter: protocol.WaiterName(locker+"waits", ttl), Ticket: 1, Live: longTimeout}
	r := mustReceive(f, f.sendRequest(protocol.Request{Op: protocol.OpPoll, Key: "k", Value: locker, QueueEntries: []protocol.QueueEntry{entry}}))
	f.requireTrue(r.Holder == "mine", r)
	f.requireVote(protocol.OpRelease, "k", "mine", quorum.Granted)
	m := mustReceive(f, messages)
	f.requireTrue(m.Kind == protocol.MessageFree && m.Key == "k" && m.Value == locker+"waits", m)
}

// testProcessExit checks that a release has been written to the socket when AwaitReleaseWritten returns, so that the
// application can exit immediately.
func testProcessExit(f *fixture) {
	f.requireVote(protocol.OpAcquire, "k", "mine", quorum.Granted)
	f.slowWrites.Store(true)
	f.send(protocol.OpRelease, "k", "mine")
	f.AwaitReleaseWritten("mine")
	f.exited.Store(true)
	require.Eventually(f.T, hangTimeout, "the key is deleted", func() bool {
		return f.server.Client().Exists(f.Context(), "k").Val() == 0
	})
}

// dialUntilExit makes connections that drop all writes once the simulated process has exited.
func (f *fixture) dialUntilExit(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	return hookedConn{conn, func(p []byte) (int, error) {
		if f.slowWrites.Load() {
			time.Sleep(50 * time.Millisecond)
		}
		if f.exited.Load() {
			return 0, net.ErrClosed
		}
		return conn.Write(p)
	}}, err
}

// hookedConn is a connection that lets a test replace its Write.
type hookedConn struct {
	net.Conn
	write func([]byte) (int, error)
}

func (c hookedConn) Write(p []byte) (int, error) { return c.write(p) }
