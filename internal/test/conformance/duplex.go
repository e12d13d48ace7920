package conformance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// noTimeout is a timeout that no test reaches.
const noTimeout = time.Hour

// duplexFixture is a client whose connections are node.DuplexConn, on a network that the test controls.
type duplexFixture struct {
	*fixture
	client node.Client
	// dials counts the client's connections, and bytesWritten the bytes written to all of them.
	dials, bytesWritten atomic.Int64
	// writesReturnLate makes each Write return well after it has sent its data.
	writesReturnLate atomic.Bool
	// replyGate withholds replies from the client while it is locked.
	replyGate sync.RWMutex
}

// TestDuplex tests the contract of node.DuplexConn. newClient makes the client to be tested, which TestDuplex closes.
func TestDuplex(t *testing.T, newClient func(t *testing.T, n *redlocktest.Node, dial Dial) node.Client) {
	testResets(t, newClient)
	tests := map[string]func(*duplexFixture){
		"order":              testPipelinesKeepOrder,
		"late writes":        testLateWrites,
		"broken":             testBrokenConnectionFailsAll,
		"closed while idle":  testClosedWhileIdle,
		"timeout":            testTimeoutFailsLaterPipelines,
		"postponed deadline": testPostponedDeadline,
		"distant node":       testRequestsToDistantNodeOverlap,
	}
	for name, test := range tests {
		t.Run("duplex/"+name, func(t *testing.T) {
			t.Parallel()
			f := &duplexFixture{fixture: &fixture{T: t, server: redlocktest.New(t, 1).Node(0)}}
			f.client = newClient(t, f.server, f.dial)
			test(f)
		})
	}
}

func (f *duplexFixture) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	f.dials.Add(1)
	return controlledConn{Conn: conn, fixture: f}, nil
}

// controlledConn is a connection whose reads and writes a duplexFixture can delay.
type controlledConn struct {
	net.Conn
	fixture *duplexFixture
}

func (c controlledConn) Write(data []byte) (int, error) {
	c.fixture.bytesWritten.Add(int64(len(data))) // A count after the write could come later than the reply.
	n, err := c.Conn.Write(data)
	if c.fixture.writesReturnLate.Load() {
		time.Sleep(20 * time.Millisecond)
	}
	return n, err
}

func (c controlledConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	c.fixture.replyGate.RLock()
	defer c.fixture.replyGate.RUnlock()
	return n, err
}

// holdReplies keeps all replies from the client until release is called, or the test ends.
func (f *duplexFixture) holdReplies() (release func()) {
	f.replyGate.Lock()
	release = sync.OnceFunc(f.replyGate.Unlock)
	f.Cleanup(release)
	return release
}

// mustConnect returns a connection that has been used once, as after the handshake of a node.
func (f *duplexFixture) mustConnect() node.DuplexConn {
	f.Cleanup(f.client.Close)
	conn, isDuplex := f.client.Connect().(node.DuplexConn)
	f.requireTrue(isDuplex, "no DuplexConn")
	f.Cleanup(func() { conn.Close(false) })
	require.NoError(f.T, roundTrip(conn, longTimeout))
	return conn
}

// exchange is a call of Exchange in a goroutine.
type exchange struct {
	results []node.Result
	// written receives the value of bytesWritten when onWritten is called. ended receives the result of Exchange.
	written chan int64
	ended   chan error
}

// startExchange calls Exchange in a goroutine. The test fails if onWritten is called twice, or is still running when
// Exchange returns.
func (f *duplexFixture) startExchange(conn node.DuplexConn, timeout time.Duration, commands ...[]any) *exchange {
	e := &exchange{results: make([]node.Result, len(commands)), written: make(chan int64, 1), ended: make(chan error, 1)}
	var reported, returned atomic.Bool
	onWritten := func() {
		if reported.Swap(true) {
			f.Error("onWritten is called twice")
			return
		}
		e.written <- f.bytesWritten.Load()
		time.Sleep(time.Millisecond) // This gives Exchange the chance to return too early.
		if returned.Load() {
			f.Error("onWritten runs after Exchange has returned")
		}
	}
	ctx := passiveDeadline{Context: context.Background(), deadline: time.Now().Add(timeout)}
	go func() {
		err := conn.Exchange(ctx, commands, e.results, onWritten)
		returned.Store(true)
		e.ended <- err
	}()
	return e
}

// writePipeline starts an Exchange and waits until its commands are written, so that the next Exchange may start.
func (f *duplexFixture) writePipeline(conn node.DuplexConn, timeout time.Duration, commands ...[]any) *exchange {
	f.Helper()
	e := f.startExchange(conn, timeout, commands...)
	mustReceive(f.fixture, e.written)
	return e
}

// passiveDeadline is a context that has a deadline but is never cancelled, like the contexts that a node passes.
type passiveDeadline struct {
	context.Context
	deadline time.Time
}

func (c passiveDeadline) Deadline() (time.Time, bool) { return c.deadline, true }

func (f *duplexFixture) requireSuccess(e *exchange) {
	f.Helper()
	require.NoError(f.T, mustReceive(f.fixture, e.ended))
}

// requireFailure checks that a pipeline fails without any reply from the server, and returns its error.
func (f *duplexFixture) requireFailure(e *exchange) error {
	f.Helper()
	err := mustReceive(f.fixture, e.ended)
	f.requireTrue(err != nil && !errors.As(err, new(node.ServerError)), err)
	for _, result := range e.results {
		f.requireTrue(result.Value == nil, result)
	}
	return err
}

func (f *duplexFixture) requireTimeout(e *exchange) {
	f.Helper()
	err := f.requireFailure(e)
	var netErr net.Error
	f.requireTrue(errors.As(err, &netErr) && netErr.Timeout(), "no timeout:", err)
}

// requireStaysBroken checks that a connection neither sends commands nor reconnects, although the server is healthy.
func (f *duplexFixture) requireStaysBroken(conn node.DuplexConn) {
	f.Helper()
	dials := f.dials.Load()
	for range 3 {
		_ = f.requireFailure(f.startExchange(conn, noTimeout, []any{"SET", "late", 1}))
	}
	require.Equal(f.T, "number of dials", f.dials.Load(), dials)
	f.requireTrue(f.server.Client().Exists(f.Context(), "late").Val() == 0, "a command on a broken connection")
}

var increment = []any{"INCR", "counter"}

// testPipelinesKeepOrder writes many pipelines while all replies are withheld. The client must call onWritten only
// after a pipeline's last byte. The pipelines must run in order, and each must get its own results.
func testPipelinesKeepOrder(f *duplexFixture) {
	shapes := []struct{ increments, valueSize int }{{1, 0}, {3, 1000}, {1, 2 << 20}, {1, 0}, {200, 10}, {2, 600_000}, {1, 10}}
	conn := f.mustConnect()
	f.server.Delay(5 * time.Millisecond)
	release := f.holdReplies()
	var all []*exchange
	bytesSent := f.bytesWritten.Load()
	for i := range 4 * len(shapes) {
		shape := shapes[i%len(shapes)]
		var commands [][]any
		for range shape.increments {
			commands = append(commands, increment)
		}
		commands = append(commands, []any{"SET", "value", strings.Repeat("x", shape.valueSize)})
		bytesSent += encodedSize(commands)
		e := f.startExchange(conn, noTimeout, commands...)
		written := mustReceive(f.fixture, e.written)
		require.Equal(f.T, fmt.Sprint("bytes written at onWritten of pipeline ", i), written, bytesSent)
		all = append(all, e)
	}
	release()

	var counter int64
	for i, e := range all {
		f.requireSuccess(e)
		last := len(e.results) - 1
		for _, result := range e.results[:last] {
			counter++
			f.requireTrue(result.Value == counter, "pipeline", i, "wants", counter, result)
		}
		f.requireTrue(e.results[last].Value == "OK", "pipeline", i, e.results[last])
	}
}

// encodedSize returns the number of bytes that the commands take in RESP.
func encodedSize(commands [][]any) int64 {
	size := 0
	for _, words := range commands {
		size += len(fmt.Sprintf("*%d\r\n", len(words)))
		for _, word := range words {
			text := fmt.Sprint(word)
			size += len(fmt.Sprintf("$%d\r\n%s\r\n", len(text), text))
		}
	}
	return int64(size)
}

// testLateWrites checks onWritten when Write returns after the reply has already arrived. The node would attribute a
// late call to its next batch, and so would a client that confuses identical pipelines.
func testLateWrites(f *duplexFixture) {
	const repeats = 10
	conn := f.mustConnect()
	bytesSent := f.bytesWritten.Load() + (2*repeats+1)*encodedSize([][]any{increment})
	for _, late := range []bool{false, true} {
		f.writesReturnLate.Store(late)
		for range repeats {
			f.requireSuccess(f.startExchange(conn, noTimeout, increment))
		}
	}
	release := f.holdReplies()
	last := f.startExchange(conn, noTimeout, increment)
	written := mustReceive(f.fixture, last.written)
	require.Equal(f.T, "bytes written at the last onWritten", written, bytesSent)
	release()
	f.requireSuccess(last)
}

// testBrokenConnectionFailsAll checks that a connection reset fails every pipeline that is waiting for a reply.
func testBrokenConnectionFailsAll(f *duplexFixture) {
	conn := f.mustConnect()
	f.server.CutOut()
	var all []*exchange
	for range 3 {
		all = append(all, f.writePipeline(conn, noTimeout, increment))
	}
	f.server.ResetConnections()
	f.server.Mend()
	for _, e := range all {
		_ = f.requireFailure(e)
	}
	f.requireStaysBroken(conn)
}

// testClosedWhileIdle checks that the next pipeline gets the socket's error, even if the client's read loop saw it much
// earlier. The node needs that error to distinguish a server's idle timeout from a failure.
func testClosedWhileIdle(f *duplexFixture) {
	conn := f.mustConnect()
	f.server.CloseConnections()
	time.Sleep(shortTimeout / 5)
	err := f.requireFailure(f.startExchange(conn, noTimeout, increment))
	f.requireTrue(nodeerror.IsClosedByServer(err), err)
	f.requireStaysBroken(conn)
}

// testTimeoutFailsLaterPipelines checks that a timeout also fails the later pipelines on the same connection.
func testTimeoutFailsLaterPipelines(f *duplexFixture) {
	conn := f.mustConnect()
	f.server.Pause()
	first := f.writePipeline(conn, 2*shortTimeout, increment)
	later := []*exchange{f.writePipeline(conn, noTimeout, increment), f.writePipeline(conn, noTimeout, increment)}
	f.requireTimeout(first)
	for _, e := range later {
		_ = f.requireFailure(e)
	}
	f.server.Resume()
	f.requireStaysBroken(conn)
}

// testPostponedDeadline checks that a pipeline's timeout excludes the time spent waiting for earlier pipelines, but
// still applies afterwards. The third pipeline blocks on the server forever.
func testPostponedDeadline(f *duplexFixture) {
	const timeout = 2 * shortTimeout
	conn := f.mustConnect()
	release := f.holdReplies()
	first := f.writePipeline(conn, noTimeout, increment)
	second := f.writePipeline(conn, timeout, increment)
	third := f.writePipeline(conn, timeout, []any{"BLPOP", "empty", 0})
	time.Sleep(timeout + shortTimeout)
	release()
	f.requireSuccess(first)
	f.requireSuccess(second)
	f.requireTimeout(third)
}

// testRequestsToDistantNodeOverlap checks that a request reaches a high-latency server while the previous request is
// still unanswered.
func testRequestsToDistantNodeOverlap(f *duplexFixture) {
	const oneWay = 100 * time.Millisecond
	f.server.Delay(oneWay)
	f.Router = transport.NewRouter(f.client, nodeapi.Options{Timeout: noTimeout, Peers: peers.NewGroup(), Rules: protocol.Rules{N: 1, MaxTTL: ttl}})
	f.Cleanup(f.Close)
	f.requireVote(protocol.OpAcquire, "k", "mine", quorum.Granted) // The node measures the round-trip time.

	// The node stops sending while a reply is overdue, so an overloaded machine may need several attempts.
	attempt := 0
	require.Eventually(f.T, hangTimeout, "two requests overlap", func() bool {
		attempt++
		firstKey, secondKey := fmt.Sprint("first", attempt), fmt.Sprint("second", attempt)
		release := f.holdReplies()
		bytesBefore := f.bytesWritten.Load()
		first := f.send(protocol.OpAcquire, firstKey, firstKey)
		require.Eventually(f.T, hangTimeout, "the first request is written", func() bool {
			return f.bytesWritten.Load() > bytesBefore
		})
		second := f.send(protocol.OpAcquire, secondKey, secondKey)
		time.Sleep(3 * oneWay)
		secondHasArrived := f.server.Client().Exists(f.Context(), secondKey).Val() == 1
		release()
		for _, replies := range []<-chan protocol.Reply{first, second} {
			r := mustReceive(f.fixture, replies)
			f.requireTrue(r.Vote == quorum.Granted, r)
		}
		return secondHasArrived
	})
}
