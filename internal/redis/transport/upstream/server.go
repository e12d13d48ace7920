package upstream

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// Options configure a [Server].
type Options struct {
	// Mutex is the node's mutex, which also guards the Server. The package comment explains why it is shared.
	Mutex *sync.Mutex
	// Goroutines tracks the background work that the node waits for when it is closed.
	Goroutines *sync.WaitGroup
	// MaxProbeDelay is the longest pause between the node's attempts to reconnect while its circuit breaker is open.
	MaxProbeDelay time.Duration
	// HedgeInterval is how long [Server.ConnectWithHedges] waits before it starts each additional handshake.
	HedgeInterval time.Duration

	nodeapi.Options
}

// common holds the dependencies that a Server shares with its components. It has no pointer to the Server, so a
// component that depends on another must declare a field for it.
type common struct {
	*Facts
	// ctx is cancelled when the node is closed. That happens under mu, so ctx.Err does not change while mu is held.
	ctx       context.Context
	mu        *sync.Mutex
	transport Transport
}

// Server represents the Redis server that a node's address currently leads to. A node keeps one Server across restarts
// and failovers. The state is divided among components, which the Server calls for each handshake, reply and check.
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

// New returns the Server of a node and its Facts, without connecting. To stop the Server's background work, cancel ctx
// while holding options.Mutex.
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
