package upstream

// This file moves a node that borrows the application's connection pool off a replaced master. Reconnecting is not
// enough for such a node, because the pool hands out its open connections to that master again.

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// maxGrowingDrainRounds limits the connections that are closed in vain if the pool keeps dialing the replaced master.
const maxGrowingDrainRounds = 32

var errReplacedMaster = errors.New("the client's pool is still connected to a master that has been replaced")

// canOpenNewConnection reports whether describeServerViaNewConnection is certain to show where the address leads now.
func (f *Facts) canOpenNewConnection() bool {
	if client, ok := f.client.(driver.PoolUser); ok {
		return client.CanBypassPool()
	}
	return !f.target.Pooled
}

// checkNotReplaced fails the handshake of a pooled connection to a replaced master. It also makes the pool close some
// connections, so that a later handshake reaches the successor.
func (s *Server) checkNotReplaced(ctx context.Context, conn *Conn, server servercheck.Description) error {
	if !s.target.Pooled || !s.canOpenNewConnection() {
		return nil
	}
	s.mu.Lock()
	replaced := s.endpoint.replaced
	s.mu.Unlock()
	if server.RunID == "" || server.RunID != replaced.runID || server.Replication().ID != replaced.replicationID {
		return nil
	}
	s.drainPool(ctx, conn) // This comes first, because a slow new connection may use up the time.
	// If the address has returned to this master, the pool could never reach another.
	if runID, _ := s.describeServerViaNewConnection(ctx); runID == replaced.runID {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.endpoint.replaced = replacedMaster{}
		return nil
	}
	return errReplacedMaster
}

// drainPool makes the pool close some connections to a replaced master. Each round sends one more request than the last,
// concurrently because go-redis pauses between retries. A large pool is thus empty before the probes have slowed down,
// and a small one loses few of its new connections.
func (s *Server) drainPool(ctx context.Context, conn *Conn) {
	if !s.mayDrainPool() {
		return
	}
	s.mu.Lock()
	earlierRounds := s.endpoint.drainRounds
	s.endpoint.drainRounds++
	s.mu.Unlock()
	var requests sync.WaitGroup
	if earlierRounds < maxGrowingDrainRounds {
		for range earlierRounds {
			requests.Go(func() {
				other := s.client.Connect()
				defer other.Close(false)
				servercheck.LeaveDemotedMaster(ctx, other)
			})
		}
	}
	servercheck.LeaveDemotedMaster(ctx, conn)
	requests.Wait()
}

// mayDrainPool reports whether the node may close connections of the application's pool now, to leave an old master.
// After a while it does so only at intervals, because the address may stay a replica from which the application reads.
func (s *Server) mayDrainPool() bool {
	const interval = 30 * time.Second
	s.mu.Lock()
	defer s.mu.Unlock()
	outage := s.transport.OutageLocked()
	isRecent := outage < successorSearchTime
	return s.target.Pooled && (isRecent || outage%interval < 2*s.options.MaxProbeDelay)
}
