package goredis

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
)

// failureCounter is a redis.Limiter that allows every request and counts the reported failures.
type failureCounter struct{ failures atomic.Int32 }

func (*failureCounter) Allow() error { return nil }

func (c *failureCounter) ReportResult(err error) {
	if err != nil {
		c.failures.Add(1)
	}
}

// A Limiter is often the application's circuit breaker, so it must see only real failures.
func TestDiscardingAConnectionIsNoFailureForTheLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := new(failureCounter)
		options := newScriptedServer().options()
		options.Limiter = limiter
		mustConnect(t, newAdapter(t, redis.NewClient(options), time.Second)).Close(discardConn)
		require.Equal(t, "failures", limiter.failures.Load(), 0)
	})
}

// After a failover, the idle connections may also point to the old master.
func TestDiscardingAConnectionDiscardsTheIdleOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		sockets := countOpenSockets(options)
		client := newAdapter(t, redis.NewClient(options), time.Second)
		inUse := mustConnect(t, client)
		mustConnect(t, client).Close(keepForReuse)
		idle := client.(*ownConnectionsClient).lastWritten.Load()
		inUse.Close(discardConn)
		defer mustConnect(t, client).Close(discardConn)
		require.Equal(t, "the idle socket is closed", idle.closed.Load(), true)
		require.Equal(t, "open sockets", sockets.Load(), 1)
	})
}

// tunnel ignores deadlines, like the usual wrapper around an SSH channel. It discards writes while dropsWrites is set.
type tunnel struct {
	net.Conn
	dropsWrites *atomic.Bool
}

func (tunnel) SetReadDeadline(time.Time) error  { return nil }
func (tunnel) SetWriteDeadline(time.Time) error { return nil }

func (c tunnel) Write(p []byte) (int, error) {
	if c.dropsWrites.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// The tunnel ignores deadlines and drops writes, so Close would block forever if it waited for a reply.
func TestDiscardingAConnectionWithoutDeadlinesDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		dial := options.Dialer
		var dropsWrites, hasReturned atomic.Bool
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return tunnel{Conn: conn, dropsWrites: &dropsWrites}, err
		}
		conn := mustConnect(t, newAdapter(t, redis.NewClient(options), time.Second))
		dropsWrites.Store(true)
		go func() {
			conn.Close(discardConn)
			hasReturned.Store(true)
		}()
		time.Sleep(time.Minute)
		returnedInTime := hasReturned.Load()
		_ = (*server.newestConn.Load()).Close()
		synctest.Wait()
		require.Equal(t, "Close has returned", returnedInTime, true)
	})
}
