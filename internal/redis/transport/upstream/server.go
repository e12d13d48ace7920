package upstream

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/transport/peers"
)

// Options configure a Server. The fields without a comment are those of transport.Options.
type Options struct {
	// Mutex is that of the node. Methods whose names end in Locked need it.
	Mutex *sync.Mutex
	// Goroutines counts those for which the node's Close waits.
	Goroutines *sync.WaitGroup
	// MaxProbeDelay is the longest pause between two probes, and HedgeInterval that between two hedges.
	MaxProbeDelay, HedgeInterval time.Duration

	Name                  string
	Timeout, StallTimeout time.Duration
	protocol.Rules
	Peers                                         *peers.Group
	OnNeedsCatchUp, OnMajorityMissing, OnNewEpoch func()
	OnEvictionPolicy, OnReplicas                  func(addr string, err error)
	OnMiniredis                                   func(addr string)
}

// Transport is all that this package can do with the queues and the connection of its node.
type Transport interface {
	// Send queues a request, and calls onReply once.
	Send(req protocol.Request, onReply func(protocol.Reply))
	// SubmitLocked queues a request whose result only goes to LearnLocked or LearnInfoLocked.
	SubmitLocked(req protocol.Request)
	// ConnLocked returns the connection of the next batch, or nil if that has to connect.
	ConnLocked() *Conn
	// ReconnectLocked keeps further batches from the open connection.
	ReconnectLocked(how Reconnect)
	// OutageLocked returns for how long the circuit has been open, or 0.
	OutageLocked() time.Duration
	// RecordCheckLocked takes the reason why the server did not vote at the periodic check, or nil.
	RecordCheckLocked(abstention error)
	// AfterUnlockLocked schedules a callback for UnlockAndRunCallbacks.
	AfterUnlockLocked(callback func())
	UnlockAndRunCallbacks()
}

// Reconnect says how a connection is replaced.
type Reconnect int

const (
	// NewHandshake lets the client reuse the socket.
	NewHandshake Reconnect = iota
	// NewSocket does not.
	NewSocket
	// LeaveOldServer is NewSocket if a connection is open, and closes an idle one at once.
	LeaveOldServer
)

// common is what all parts of a Server have. A part reaches another only if it has a field for it.
type common struct {
	*Facts
	// ctx ends, under mu, when the node is closed.
	ctx       context.Context
	mu        *sync.Mutex
	transport Transport
}

// Server stands for whichever server the address of a node leads to. It calls its parts in the right order.
type Server struct {
	*common
	guard    guard
	eviction eviction
	address  address
	endpoint endpoint
	sentinel sentinel
	// slot is nil unless the node is one hash slot of a Redis Cluster.
	slot *slot
	// hedgeNow makes ConnectWithHedges begin a hedge. It has a receiver only while that function waits.
	hedgeNow chan struct{}
}

// New returns the Server of a node, and what it knows. It does not connect yet.
func New(ctx context.Context, client driver.Client, transport Transport, options Options) (*Server, *Facts) {
	c := &common{Facts: newFacts(client, options), ctx: ctx, mu: options.Mutex, transport: transport}
	s := &Server{common: c, hedgeNow: make(chan struct{})}
	s.guard = guard{common: c}
	s.eviction = eviction{common: c}
	s.endpoint = endpoint{common: c}
	s.sentinel = sentinel{common: c, guard: &s.guard}
	s.address = address{common: c, endpoint: &s.endpoint}
	s.address.untilServerChanges, s.address.signalServerChanged = context.WithCancel(ctx)
	c.member.OnContested = s.address.recheckAddress
	if c.hashSlot != nil {
		s.slot = &slot{common: c}
	}
	return s, c.Facts
}

// RunIDLocked identifies the server of the last handshake. It returns "" if no server is known.
func (s *Server) RunIDLocked() string { return s.address.runID }

// MayFailOverLocked reports whether a replica is known that could take the place of the server.
func (s *Server) MayFailOverLocked() bool { return s.MayBeReplaced() || s.endpoint.isReplicated }

// SearchEndLocked returns when the search for a successor ends, or the zero time while no replica is missing.
func (s *Server) SearchEndLocked() time.Time { return s.endpoint.searchEnd }

// RecordUseForLocks records that a lock was requested, so that an empty server gets a quarantine.
func (s *Server) RecordUseForLocks() {
	if !s.guard.everUsedForLocks.Load() {
		s.guard.everUsedForLocks.Store(true)
	}
}

// ExpectedLag returns by how much a quarantine is likely to be longer than that of a master without replicas. That is
// the FailoverLag, unless a roll call is expected to end it.
func (s *Server) ExpectedLag() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slot != nil && s.slot.mayCallRollLocked() && !s.slot.failed {
		return 0
	}
	return s.FailoverLag()
}
