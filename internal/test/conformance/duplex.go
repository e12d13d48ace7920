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

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// never is a time limit that no test waits for.
const never = time.Hour

// duplexSubject is a client whose connections are node.DuplexConn, on a network that the test controls.
type duplexSubject struct {
	*subject
	client node.Client
	// dials counts the client's connections, and bytesWritten what has gone into them.
	dials, bytesWritten atomic.Int64
	// writesReturnLate makes each Write return long after its data have left.
	writesReturnLate atomic.Bool
	// replyGate keeps the replies from the client while it is locked.
	replyGate sync.RWMutex
}

// TestDuplex tests the contract of node.DuplexConn. newClient makes the client to be tested, which TestDuplex closes.
func TestDuplex(t *testing.T, newClient func(t *testing.T, n *redlocktest.Node, dial Dial) node.Client) {
	testResets(t, newClient)
	tests := map[string]func(*duplexSubject){
		"order":              testPipelinesKeepOrder,
		"late writes":        testLateWrites,
		"broken":             testBrokenConnectionEndsAll,
		"closed while idle":  testClosedWhileIdle,
		"time-out":           testTimeoutEndsLaterPipelines,
		"postponed deadline": testPostponedDeadline,
		"distant node":       testRequestsToDistantNodeOverlap,
	}
	for name, test := range tests {
		t.Run("duplex/"+name, func(t *testing.T) {
			t.Parallel()
			s := &duplexSubject{subject: &subject{T: t, server: redlocktest.New(t, 1).Node(0)}}
			s.client = newClient(t, s.server, s.dial)
			test(s)
		})
	}
}

func (s *duplexSubject) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	s.dials.Add(1)
	return controlledConn{Conn: conn, subject: s}, nil
}

// controlledConn is a connection that obeys the switches of a duplexSubject.
type controlledConn struct {
	net.Conn
	subject *duplexSubject
}

func (c controlledConn) Write(data []byte) (int, error) {
	c.subject.bytesWritten.Add(int64(len(data))) // A count after the write could come later than the reply.
	n, err := c.Conn.Write(data)
	if c.subject.writesReturnLate.Load() {
		time.Sleep(20 * time.Millisecond)
	}
	return n, err
}

func (c controlledConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	c.subject.replyGate.RLock()
	defer c.subject.replyGate.RUnlock()
	return n, err
}

// holdReplies keeps all replies from the client until release is called, or the test ends.
func (s *duplexSubject) holdReplies() (release func()) {
	s.replyGate.Lock()
	release = sync.OnceFunc(s.replyGate.Unlock)
	s.Cleanup(release)
	return release
}

// connect returns a connection that has been used once, as after the handshake of a node.
func (s *duplexSubject) connect() node.DuplexConn {
	s.Cleanup(s.client.Close)
	conn, isDuplex := s.client.Connect().(node.DuplexConn)
	s.must(isDuplex, "no DuplexConn")
	s.Cleanup(func() { conn.Close(false) })
	err := ask(conn, ample)
	s.must(err == nil, err)
	return conn
}

// exchange is a call of Exchange in a goroutine.
type exchange struct {
	results []node.Result
	// written gets bytesWritten as of the call of onWritten, and ended the error of Exchange.
	written chan int64
	ended   chan error
}

// start begins an Exchange. The test fails if onWritten is called twice, or lasts beyond the end of Exchange.
func (s *duplexSubject) start(conn node.DuplexConn, within time.Duration, commands ...[]any) *exchange {
	e := &exchange{results: make([]node.Result, len(commands)), written: make(chan int64, 1), ended: make(chan error, 1)}
	var reported, returned atomic.Bool
	onWritten := func() {
		if reported.Swap(true) {
			s.Error("onWritten is called twice")
			return
		}
		e.written <- s.bytesWritten.Load()
		time.Sleep(time.Millisecond) // This gives Exchange the chance to return too early.
		if returned.Load() {
			s.Error("onWritten runs after Exchange has returned")
		}
	}
	ctx := passiveDeadline{Context: context.Background(), deadline: time.Now().Add(within)}
	go func() {
		err := conn.Exchange(ctx, commands, e.results, onWritten)
		returned.Store(true)
		e.ended <- err
	}()
	return e
}

// write begins an Exchange, and returns when the next may begin.
func (s *duplexSubject) write(conn node.DuplexConn, within time.Duration, commands ...[]any) *exchange {
	s.Helper()
	e := s.start(conn, within, commands...)
	receive(s.subject, e.written)
	return e
}

// passiveDeadline is a context that does not end at its deadline, like that of a node.
type passiveDeadline struct {
	context.Context
	deadline time.Time
}

func (c passiveDeadline) Deadline() (time.Time, bool) { return c.deadline, true }

func (s *duplexSubject) mustSucceed(e *exchange) {
	s.Helper()
	err := receive(s.subject, e.ended)
	s.must(err == nil, err)
}

// mustFail checks that a pipeline ends without an answer, and returns its error.
func (s *duplexSubject) mustFail(e *exchange) error {
	s.Helper()
	err := receive(s.subject, e.ended)
	s.must(err != nil && !errors.As(err, new(node.ServerError)), err)
	for _, result := range e.results {
		s.must(result.Value == nil, result)
	}
	return err
}

func (s *duplexSubject) mustTimeOut(e *exchange) {
	s.Helper()
	err := s.mustFail(e)
	var netErr net.Error
	s.must(errors.As(err, &netErr) && netErr.Timeout(), "no time-out:", err)
}

// mustStayBroken checks that a connection sends nothing more, and does not connect again, although the server is well.
func (s *duplexSubject) mustStayBroken(conn node.DuplexConn) {
	s.Helper()
	dials := s.dials.Load()
	for range 3 {
		_ = s.mustFail(s.start(conn, never, []any{"SET", "late", 1}))
	}
	s.must(s.dials.Load() == dials, "a new connection")
	s.must(s.server.Client().Exists(s.Context(), "late").Val() == 0, "a command on a broken connection")
}

var increment = []any{"INCR", "counter"}

// testPipelinesKeepOrder checks that many pipelines are written while none is answered, that each is reported only with its
// last byte, and that they run in order and get their own results.
func testPipelinesKeepOrder(s *duplexSubject) {
	shapes := []struct{ increments, valueSize int }{{1, 0}, {3, 1000}, {1, 2 << 20}, {1, 0}, {200, 10}, {2, 600_000}, {1, 10}}
	conn := s.connect()
	s.server.Delay(5 * time.Millisecond)
	release := s.holdReplies()
	var all []*exchange
	bytesSent := s.bytesWritten.Load()
	for i := range 4 * len(shapes) {
		shape := shapes[i%len(shapes)]
		var commands [][]any
		for range shape.increments {
			commands = append(commands, increment)
		}
		commands = append(commands, []any{"SET", "value", strings.Repeat("x", shape.valueSize)})
		bytesSent += encodedSize(commands)
		e := s.start(conn, never, commands...)
		written := receive(s.subject, e.written)
		s.must(written == bytesSent, "pipeline", i, "is reported at byte", written, "and ends at", bytesSent)
		all = append(all, e)
	}
	release()

	var counter int64
	for i, e := range all {
		s.mustSucceed(e)
		last := len(e.results) - 1
		for _, result := range e.results[:last] {
			counter++
			s.must(result.Value == counter, "pipeline", i, "wants", counter, result)
		}
		s.must(e.results[last].Value == "OK", "pipeline", i, e.results[last])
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

// testLateWrites checks the reports of writes that return after their replies have come. The node would take a late report for
// that of its next batch, and so would a client that confuses equal pipelines.
func testLateWrites(s *duplexSubject) {
	const repeats = 10
	conn := s.connect()
	bytesSent := s.bytesWritten.Load() + (2*repeats+1)*encodedSize([][]any{increment})
	for _, late := range []bool{false, true} {
		s.writesReturnLate.Store(late)
		for range repeats {
			s.mustSucceed(s.start(conn, never, increment))
		}
	}
	release := s.holdReplies()
	last := s.start(conn, never, increment)
	written := receive(s.subject, last.written)
	s.must(written == bytesSent, "a report at byte", written, "and not at", bytesSent)
	release()
	s.mustSucceed(last)
}

func testBrokenConnectionEndsAll(s *duplexSubject) {
	conn := s.connect()
	s.server.CutOut()
	var all []*exchange
	for range 3 {
		all = append(all, s.write(conn, never, increment))
	}
	s.server.ResetConnections()
	s.server.Mend()
	for _, e := range all {
		_ = s.mustFail(e)
	}
	s.mustStayBroken(conn)
}

// testClosedWhileIdle checks that the next pipeline gets the socket's error, although a client that reads all the time has seen
// it long before. By that error the node tells a server's idle time-out from a fault.
func testClosedWhileIdle(s *duplexSubject) {
	conn := s.connect()
	s.server.CloseConnections()
	time.Sleep(timeout / 5)
	err := s.mustFail(s.start(conn, never, increment))
	s.must(nodeerror.IsClosedByServer(err), err)
	s.mustStayBroken(conn)
}

func testTimeoutEndsLaterPipelines(s *duplexSubject) {
	conn := s.connect()
	s.server.Pause()
	first := s.write(conn, 2*timeout, increment)
	later := []*exchange{s.write(conn, never, increment), s.write(conn, never, increment)}
	s.mustTimeOut(first)
	for _, e := range later {
		_ = s.mustFail(e)
	}
	s.server.Resume()
	s.mustStayBroken(conn)
}

// testPostponedDeadline checks that the wait for an earlier pipeline does not count against a deadline, which applies after it.
func testPostponedDeadline(s *duplexSubject) {
	const within = 2 * timeout
	conn := s.connect()
	release := s.holdReplies()
	first := s.write(conn, never, increment)
	second := s.write(conn, within, increment)
	third := s.write(conn, within, []any{"BLPOP", "empty", 0})
	time.Sleep(within + timeout)
	release()
	s.mustSucceed(first)
	s.mustSucceed(second)
	s.mustTimeOut(third)
}

// testRequestsToDistantNodeOverlap checks that a request reaches a distant server while the one before it is unanswered.
func testRequestsToDistantNodeOverlap(s *duplexSubject) {
	const oneWay = 100 * time.Millisecond
	s.server.Delay(oneWay)
	s.Redis = node.NewClient(s.client, node.Options{Timeout: never, Peers: node.NewPeers(), Rules: node.Rules{N: 1, MaxTTL: ttl}})
	s.Cleanup(s.Close)
	s.vote(node.Acquire, "k", "mine", quorum.Granted) // The node learns how distant the server is.

	// Nothing follows a request whose reply is late, so a busy machine may need several tries.
	try := 0
	s.eventually(func() bool {
		try++
		firstKey, secondKey := fmt.Sprint("first", try), fmt.Sprint("second", try)
		release := s.holdReplies()
		bytesBefore := s.bytesWritten.Load()
		first := s.send(node.Acquire, firstKey, firstKey)
		s.eventually(func() bool { return s.bytesWritten.Load() > bytesBefore })
		second := s.send(node.Acquire, secondKey, secondKey)
		time.Sleep(3 * oneWay)
		secondHasArrived := s.server.Client().Exists(s.Context(), secondKey).Val() == 1
		release()
		for _, replies := range []<-chan node.Reply{first, second} {
			r := receive(s.subject, replies)
			s.must(r.Vote == quorum.Granted, r)
		}
		return secondHasArrived
	})
}
