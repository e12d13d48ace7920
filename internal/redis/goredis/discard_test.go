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

// failureCounter is a redis.Limiter that allows everything.
type failureCounter struct{ failures atomic.Int32 }

func (*failureCounter) Allow() error { return nil }

func (c *failureCounter) ReportResult(err error) {
	if err != nil {
		c.failures.Add(1)
	}
}

// A Limiter is often the program's circuit breaker, which must see only failures that have happened.
func TestDiscardingAConnectionIsNoFailureForTheLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := new(failureCounter)
		options := newScriptedServer().options()
		options.Limiter = limiter
		connectStream(t, adapt(t, redis.NewClient(options), time.Second)).Close(false)
		require.Equal(t, "failures", limiter.failures.Load(), 0)
	})
}

// The idle connection may lead to the same old master.
func TestDiscardingAConnectionDiscardsTheIdleOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		sockets := countOpenSockets(options)
		client := adapt(t, redis.NewClient(options), time.Second)
		inUse := connectStream(t, client)
		connectStream(t, client).Close(true)
		idle := client.(*ownConnectionsClient).lastWritten.Load()
		inUse.Close(false)
		defer connectStream(t, client).Close(false)
		require.Equal(t, "the idle socket is closed", idle.closed.Load(), true)
		require.Equal(t, "open sockets", sockets.Load(), 1)
	})
}

// tunnel ignores deadlines, as the usual wrapper around an SSH channel does. It loses what is written while it is cut.
type tunnel struct {
	net.Conn
	isCut *atomic.Bool
}

func (tunnel) SetReadDeadline(time.Time) error  { return nil }
func (tunnel) SetWriteDeadline(time.Time) error { return nil }

func (c tunnel) Write(p []byte) (int, error) {
	if c.isCut.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestDiscardingAConnectionWithoutDeadlinesDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		dial := options.Dialer
		var isCut, hasReturned atomic.Bool
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return tunnel{Conn: conn, isCut: &isCut}, err
		}
		conn := connectStream(t, adapt(t, redis.NewClient(options), time.Second))
		isCut.Store(true)
		go func() {
			conn.Close(false)
			hasReturned.Store(true)
		}()
		time.Sleep(time.Minute)
		returnedInTime := hasReturned.Load()
		_ = (*server.newest.Load()).Close()
		synctest.Wait()
		require.Equal(t, "Close has returned", returnedInTime, true)
	})
}
