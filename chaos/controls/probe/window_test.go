package probe

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
)

// windows are the schedules in which an acquire and its release are in flight together, in two batches to the last node.
// The other nodes are near, and decide each call before that one answers.
//
// A claim releases again if the reply to its acquire comes after the unlock, which would hide any disorder. So here the
// acquire has timed out before the unlock, while the transport waits out the stall and keeps its batch in flight.
var windows = schedules{
	// The release is ready while the acquire is still being written.
	"written in any order": func(w *world) {
		a, server := w.clientOfDistantServer()
		server.expect(batchFault{writeTime: timeout + 2*stall/3})
		w.lockBriefly(a)
	},
	// The connection breaks after the acquire has run, and before the release has. Both are repeated.
	"delivered in any order": func(w *world) {
		a, server := w.clientOfDistantServer()
		server.expect(batchFault{replyDelay: stall, losesReply: true}, batchFault{neverArrives: true})
		w.lockBriefly(a)
	},
	// The server lacks the script of the acquire, and has that of the release.
	"resent alone": func(w *world) {
		a, server := w.clientOfDistantServer()
		server.expect(batchFault{replyDelay: stall, lacksScripts: true})
		w.lockBriefly(a)
	},
	// The connection breaks. A proxy still has the acquire, and passes it on after both batches have been repeated.
	"first copy forgotten": func(w *world) {
		a, server := w.clientOfDistantServer()
		server.expect(batchFault{replyDelay: stall, arrivesAfter: 6 * timeout, losesReply: true}, batchFault{neverArrives: true})
		w.lockBriefly(a)
	},
}

const (
	// distantRoundTrip is so long that a batch may still follow one that has been in flight for a node timeout.
	distantRoundTrip = timeout * 7 / 10
	// stall delays a reply until its call has timed out, and the release has left.
	stall = timeout * 6 / 10
)

// clientOfDistantServer returns a client that has measured its round trip to the last node, and loaded its scripts there.
func (w *world) clientOfDistantServer() (client, *distantServer) {
	w.distant = &distantServer{db: w.db(nodes)}
	a := w.client()
	for range 2 {
		hold := a.Gets(plain)
		time.Sleep(timeout * 5 / 2)
		hold.Unlock()
		time.Sleep(timeout * 5 / 2)
	}
	// The node checks its server every 250 ms. The next batches have to fall between two checks.
	time.Sleep(distantRoundTrip)
	return a, w.distant
}

// lockBriefly unlocks just after the acquire on the distant server has timed out. It then leaves time for all
// repetitions, but not for a key to expire, and records the keys that are left.
func (w *world) lockBriefly(a client) {
	hold := a.Gets(plain)
	time.Sleep(timeout)
	hold.Unlock()
	time.Sleep(ttl * 3 / 4)
	w.recordLeftovers()
}

// distantNode returns a new node that reaches w.distant, with the world's current rules.
func (w *world) distantNode() node.Node {
	n := node.NewClient(w.distant, node.Options{Timeout: timeout, StallTimeout: ttl / 2, Rules: w.Rules, Peers: w.peers})
	w.Defer(n.Close)
	return n
}

// batchFault describes what goes wrong with one batch. The zero value is an ordinary round trip.
type batchFault struct {
	// writeTime is how long the batch takes to get into the socket.
	writeTime time.Duration
	// replyDelay is added to the round trip of the batch.
	replyDelay time.Duration
	// lacksScripts has the server answer each command with NOSCRIPT.
	lacksScripts bool
	// arrivesAfter, if set, is how much later the server executes the batch. It needs losesReply.
	arrivesAfter time.Duration
	// losesReply breaks the connection after the batch has been sent, and neverArrives breaks it before.
	losesReply, neverArrives bool
}

// distantServer is a node.Client whose connections are node.DuplexConns. The server executes a batch when it is written,
// and its results take distantRoundTrip.
type distantServer struct {
	db redis.UniversalClient

	// mu guards faults, which has the faults of the next batches in order.
	mu     sync.Mutex
	faults []batchFault
}

func (s *distantServer) expect(faults ...batchFault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = faults
}

func (s *distantServer) nextFault() (next batchFault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.faults) > 0 {
		next = s.faults[0]
		s.faults = s.faults[1:]
	}
	return next
}

func (s *distantServer) Target() node.Target { return node.Target{Name: "distant", Deaf: true} }
func (s *distantServer) Connect() node.Conn  { return distantConn{s} }
func (s *distantServer) Closed() bool        { return false }
func (s *distantServer) Close()              {}

func (s *distantServer) Subscribe(context.Context, string, time.Duration, func(), func(string)) error {
	return errors.ErrUnsupported
}

func (s *distantServer) execute(commands [][]any) []node.Result {
	results := make([]node.Result, len(commands))
	for i, words := range commands {
		results[i].Value, results[i].Err = s.db.Do(context.Background(), words...).Result()
	}
	return results
}

// noScript is the node.ServerError of a server that lacks a script.
type noScript struct{}

func (noScript) Error() string { return "NOSCRIPT No matching script. Please use EVAL." }
func (noScript) RedisError()   {}

type distantConn struct{ server *distantServer }

func (distantConn) Close(bool) {}

func (c distantConn) Do(_ context.Context, commands [][]any, results []node.Result) error {
	copy(results, c.server.execute(commands))
	time.Sleep(distantRoundTrip)
	return nil
}

func (c distantConn) Exchange(_ context.Context, commands [][]any, results []node.Result, onWritten func()) error {
	m := c.server.nextFault()
	time.Sleep(m.writeTime)
	var answers []node.Result
	switch {
	case m.neverArrives:
	case m.lacksScripts:
		answers = slices.Repeat([]node.Result{{Err: noScript{}}}, len(commands))
	case m.arrivesAfter > 0:
		kept := slices.Clone(commands)
		time.AfterFunc(m.arrivesAfter, func() { c.server.execute(kept) })
	default:
		answers = c.server.execute(commands)
	}
	onWritten()
	time.Sleep(distantRoundTrip + m.replyDelay)
	if m.losesReply || m.neverArrives {
		return syscall.ECONNRESET
	}
	copy(results, answers)
	return nil
}
