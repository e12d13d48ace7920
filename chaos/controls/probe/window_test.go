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

// windowSchedules have an acquire and its release in flight together, in two batches to the last node. No key may be
// left behind. The other nodes are near, and decide each call before the last node answers.
//
// The library repeats a release if the reply to its acquire arrives after the unlock, which would hide any reordering.
// Here the acquire therefore times out before the unlock, while the transport keeps its batch in flight.
var windowSchedules = schedules{
	// The release is ready while the acquire is still being written.
	"written in any order": func(f *fixture) {
		a, server := f.clientOfDistantServer()
		server.injectIntoNextBatches(batchFault{writeTime: nodeTimeout + 2*stall/3})
		f.lockUnlockAndRecordLeftovers(a)
	},
	// The connection breaks after the acquire has run, and before the release has. Both are repeated.
	"delivered in any order": func(f *fixture) {
		a, server := f.clientOfDistantServer()
		server.injectIntoNextBatches(batchFault{replyDelay: stall, losesReply: true}, batchFault{neverArrives: true})
		f.lockUnlockAndRecordLeftovers(a)
	},
	// The server lacks the script of the acquire, and has that of the release.
	"resent alone": func(f *fixture) {
		a, server := f.clientOfDistantServer()
		server.injectIntoNextBatches(batchFault{replyDelay: stall, lacksScripts: true})
		f.lockUnlockAndRecordLeftovers(a)
	},
	// The connection breaks. A proxy still has the acquire, and passes it on after both batches have been repeated.
	"first copy forgotten": func(f *fixture) {
		a, server := f.clientOfDistantServer()
		server.injectIntoNextBatches(batchFault{replyDelay: stall, arrivesAfter: 6 * nodeTimeout, losesReply: true}, batchFault{neverArrives: true})
		f.lockUnlockAndRecordLeftovers(a)
	},
}

const (
	// distantRoundTrip is so long that a batch may still follow one that has been in flight for a node timeout.
	distantRoundTrip = nodeTimeout * 7 / 10
	// stall delays a reply until its call has timed out, and the release has left.
	stall = nodeTimeout * 6 / 10
)

// clientOfDistantServer returns a client that has measured its round trip to the last node and loaded scripts there.
func (f *fixture) clientOfDistantServer() (client, *distantServer) {
	f.distant = &distantServer{db: f.db(nodeCount)}
	created := time.Now()
	a := f.newClient()
	for range 2 {
		hold := a.MustLock(plain)
		time.Sleep(nodeTimeout * 5 / 2)
		hold.Unlock()
		time.Sleep(nodeTimeout * 5 / 2)
	}
	// The next batches have to fall between two periodic checks.
	const checkInterval = 250 * time.Millisecond
	time.Sleep(checkInterval - time.Since(created)%checkInterval + distantRoundTrip)
	return a, f.distant
}

// lockUnlockAndRecordLeftovers unlocks just after the acquire on the distant server has timed out. It then leaves time
// for all retries, but not for a key to expire, and records the keys that are left.
func (f *fixture) lockUnlockAndRecordLeftovers(a client) {
	hold := a.MustLock(plain)
	time.Sleep(nodeTimeout)
	hold.Unlock()
	time.Sleep(ttl * 3 / 4)
	f.recordLeftovers()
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

// distantServer is a node.Client whose connections are node.DuplexConns. The server executes a batch when it is
// written, and its results take distantRoundTrip.
type distantServer struct {
	db redis.UniversalClient

	// mu guards faults, which has the faults of the next batches in order.
	mu     sync.Mutex
	faults []batchFault
}

func (s *distantServer) injectIntoNextBatches(faults ...batchFault) {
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
	fault := c.server.nextFault()
	time.Sleep(fault.writeTime)
	var answers []node.Result
	switch {
	case fault.neverArrives:
	case fault.lacksScripts:
		answers = slices.Repeat([]node.Result{{Err: noScript{}}}, len(commands))
	case fault.arrivesAfter > 0:
		kept := slices.Clone(commands)
		time.AfterFunc(fault.arrivesAfter, func() { c.server.execute(kept) })
	default:
		answers = c.server.execute(commands)
	}
	onWritten()
	time.Sleep(distantRoundTrip + fault.replyDelay)
	if fault.losesReply || fault.neverArrives {
		return syscall.ECONNRESET
	}
	copy(results, answers)
	return nil
}
