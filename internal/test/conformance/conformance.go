// Package conformance tests what every client library must do behind node.Client.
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
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	ttl = time.Minute
	// ample is long enough for any reply on a busy machine.
	ample   = 5 * time.Second
	timeout = 500 * time.Millisecond
)

// subject is a node whose client is under test.
type subject struct {
	*testing.T
	*node.Redis
	server *redlocktest.Node
	// slow delays every write of the client, as on a busy machine.
	slow atomic.Bool
	// exited drops every write of the client, as if its program had exited.
	exited atomic.Bool
	// dials counts the connections of dialChangingReceipts, of which the first faultyDials get wrong receipts.
	dials, faultyDials atomic.Int32
}

// Dial makes the connections of the client to be tested.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// Test runs all tests on embedded and on real servers. plug makes a node with the client
// to be tested.
func Test(t *testing.T, plug func(n *redlocktest.Node, o node.Options, dial Dial) *node.Redis) {
	tests := map[string]func(*subject){
		"operations": testOperations, "looks": testPolls, "order": testOrder, "silence": testSilentServer, "restarts": testRestarts, "messages": testMessages, "exit": testProgramExit,
		"receipts": testReceipts,
	}
	for kind, opts := range map[string][]redlocktest.Option{"embedded": nil, "processes": {redlocktest.Processes()}} {
		for what, test := range tests {
			t.Run(kind+"/"+what, func(t *testing.T) {
				t.Parallel()
				if kind == "processes" {
					redlocktest.RequireServer(t)
				}
				s := &subject{T: t, server: redlocktest.New(t, 1, append(opts, redlocktest.Proxied())...).Node(0)}
				o := node.Options{Timeout: ample, Peers: node.NewPeers(), Rules: node.Rules{Fencing: true, N: 1, MaxTTL: ttl}}
				dial := new(net.Dialer).DialContext
				switch what {
				case "silence", "restarts":
					o.Timeout = timeout
				case "receipts":
					dial = s.dialChangingReceipts
				case "exit":
					dial = s.dialUntilExit
				}
				s.Redis = plug(s.server, o, dial)
				t.Cleanup(s.Close)
				test(s)
			})
		}
	}
}

func request(op node.Op, key, value string) node.Request {
	all := []node.Entry{{Key: key + "1", Value: value + "1"}, {Key: key + "2", Value: value + "2"}}
	return node.Request{Op: op, Key: key, Value: value, TTL: ttl, Token: 7, Live: ample, All: all}
}

func (s *subject) send(op node.Op, key, value string) <-chan node.Reply {
	return s.sendRequest(request(op, key, value))
}

func (s *subject) sendRequest(req node.Request) <-chan node.Reply {
	replies := make(chan node.Reply, 1)
	s.Send(req, func(r node.Reply) { replies <- r })
	return replies
}

func receive[T any](s *subject, from <-chan T) (v T) {
	s.Helper()
	select {
	case v = <-from:
	case <-time.After(2 * ample):
		s.Fatalf("no %T has come", v)
	}
	return v
}

func (s *subject) must(ok bool, got ...any) {
	s.Helper()
	if !ok {
		s.Fatalf("got %+v", got)
	}
}

func (s *subject) vote(op node.Op, key, value string, want quorum.Vote) node.Reply {
	s.Helper()
	r := receive(s, s.send(op, key, value))
	s.must(r.Vote == want, r)
	return r
}

func (s *subject) eventually(ok func() bool) {
	s.Helper()
	for ends := time.Now().Add(2 * ample); !ok(); time.Sleep(10 * time.Millisecond) {
		s.must(time.Now().Before(ends), "no further within", 2*ample)
	}
}

// awaitGrant repeats a request for the key k until the node grants it.
func (s *subject) awaitGrant(op node.Op) {
	s.Helper()
	s.eventually(func() bool { return receive(s, s.send(op, "k", "mine")).Vote == quorum.Granted })
}

// testOperations checks that replies of all shapes are read. An error of the server must reach the
// user, and must not affect other requests.
func testOperations(s *subject) {
	s.server.Client().RPush(s.Context(), "list", "x")
	r := s.vote(node.Acquire, "list", "mine", quorum.Unknown)
	s.must(r.Permanent && strings.Contains(r.Err.Error(), "WRONGTYPE"), r)
	r = s.vote(node.Acquire, "k", "mine", quorum.Granted)
	s.must(r.Token == 7, r)
	r = s.vote(node.Acquire, "k", "other", quorum.Refused)
	s.must(r.Holder == "mine" && r.Left > 0 && r.Left <= ttl, r)
	s.vote(node.Extend, "k", "mine", quorum.Granted)
	s.vote(node.Extend, "k", "other", quorum.Refused)
	s.vote(node.Release, "k", "other", quorum.Refused)
	s.vote(node.Inspect, "k", "", quorum.Granted)
	s.vote(node.Release, "k", "mine", quorum.Granted)
	s.vote(node.Inspect, "k", "", quorum.Refused)
	s.vote(node.AcquireAll, "k", "mine", quorum.Granted)
}

// testPolls checks that the lists within the reply to a Poll are read, even if they are empty.
func testPolls(s *subject) {
	const family, first, second = "{s}:permit", "AAAAAAAAAAA", "BBBBBBBBBBB"
	look := func(locker string, place node.QueueEntry) node.Reply {
		place.Live = ttl
		return receive(s, s.sendRequest(node.Request{Op: node.Poll, Key: family, Slots: 3, Value: locker, QueueEntries: []node.QueueEntry{place}}))
	}
	other := node.QueueEntry{Waiter: protocol.WaiterName(first+"waits", ttl), Ticket: 1_800_000_000_000_001}
	r := look(first, other)
	s.must(r.Vote == quorum.Granted && slices.Equal(r.Free, []int{0, 1, 2}) && r.QueueEntries == nil && r.Handed == nil && r.Left < 0, r)

	handed := node.Entry{Key: keyspace.Slot(family, 1), Value: second + "waits"}
	s.vote(node.Acquire, handed.Key, handed.Value, quorum.Granted)
	r = look(second, node.QueueEntry{Waiter: protocol.WaiterName(handed.Value, ttl), Ticket: 1})
	s.must(r.Vote == quorum.Granted && slices.Equal(r.Free, []int{0, 2}) && r.Token == 7 && r.Left > 0 && r.Now > 0, r)
	s.must(slices.Equal(r.QueueEntries, []node.QueueEntry{other}) && slices.Equal(r.Handed, []node.Entry{handed}), r)
}

// testOrder checks that requests are executed in the order in which they were sent, in batches too.
func testOrder(s *subject) {
	var all []<-chan node.Reply
	for i := range 500 {
		all = append(all, s.send(node.Acquire, "k", fmt.Sprint("v", i)), s.send(node.Release, "k", fmt.Sprint("v", i)))
	}
	for i, replies := range all {
		r := receive(s, replies)
		s.must(r.Vote == quorum.Granted || errors.Is(r.Err, node.ErrWithdrawn), i, r)
	}
}

// testSilentServer checks that a request to a server that hangs ends with the node timeout, and that
// the node votes again when the server is back.
func testSilentServer(s *subject) {
	s.awaitGrant(node.Acquire)
	s.server.Cut()
	began := time.Now()
	r := s.vote(node.Extend, "k", "mine", quorum.Unknown)
	s.must(time.Since(began) <= ample && errors.Is(r.Err, node.ErrTimeout), time.Since(began), r)
	s.server.Mend()
	s.awaitGrant(node.Extend)
}

// testRestarts checks that the node works after a restart, which deletes the scripts and breaks the
// connection. The client must not replace an idle connection unnoticed, because the node has to
// learn which server it talks to.
func testRestarts(s *subject) {
	s.awaitGrant(node.Acquire)
	s.server.Kill()
	s.must(s.vote(node.Acquire, "k2", "mine", quorum.Unknown).Err != nil, "no reason")
	for _, idle := range []time.Duration{0, 4 * timeout} { // Some libraries check idle connections periodically.
		err := s.server.RestartEmpty()
		s.must(err == nil, err)
		time.Sleep(idle)
		s.awaitGrant(node.Acquire)
		id, _, _ := strings.Cut(s.Server(), "/")
		s.must(id != "" && strings.Contains(s.server.Client().Info(s.Context(), "server").Val(), "run_id:"+id), "another server:", id)
	}
}

// testMessages checks that a waiter gets a message when the key is free.
func testMessages(s *subject) {
	const locker = "AAAAAAAAAAA"
	heard, up := make(chan node.Message, 9), make(chan bool, 9)
	stop, ok := s.Listen(locker, func(m node.Message) { heard <- m }, func(is bool) { up <- is })
	s.must(ok && receive(s, up), "no subscription")
	defer stop()
	s.vote(node.Acquire, "k", "mine", quorum.Granted)
	s.vote(node.Enter, "k", locker+"waits", quorum.Refused)
	s.vote(node.Release, "k", "mine", quorum.Granted)
	m := receive(s, heard)
	s.must(m.Kind == node.Free && m.Key == "k" && m.Value == locker+"waits", m)
}

// testProgramExit checks that a release has left when Written returns, so that a program may exit then.
func testProgramExit(s *subject) {
	s.vote(node.Acquire, "k", "mine", quorum.Granted)
	s.slow.Store(true)
	s.send(node.Release, "k", "mine")
	s.Written("mine")
	s.exited.Store(true)
	s.eventually(func() bool { return s.server.Client().Exists(s.Context(), "k").Val() == 0 })
}

// dialUntilExit makes connections that drop all writes once the simulated program has exited.
func (s *subject) dialUntilExit(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	return hookedConn{conn, func(p []byte) (int, error) {
		if s.slow.Load() {
			time.Sleep(50 * time.Millisecond)
		}
		if s.exited.Load() {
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
