package goredis

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// The lender is the application's client, whose connections the adapter borrows.
func TestLenderClosed(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no network") }
	const addr = "127.0.0.1:1"
	for name, lender := range map[string]redis.UniversalClient{
		"client":   redis.NewClient(&redis.Options{Addr: addr, Dialer: refuse}),
		"failover": redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{addr}, Dialer: refuse}),
		"cluster":  redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, Dialer: refuse}),
		"ring":     redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": addr}, Dialer: refuse}),
	} {
		client := newAdapter(t, struct{ redis.UniversalClient }{lender}, time.Second).(driver.Borrower)
		require.Equal(t, name+" is closed before Close", client.LenderClosed(), false)
		_ = lender.Close()
		require.Equal(t, name+" is closed after Close", client.LenderClosed(), true)
	}
}

// countOpenSockets wraps options.Dialer, and returns a live count of its open connections.
func countOpenSockets(options *redis.Options) *atomic.Int32 {
	count := new(atomic.Int32)
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		count.Add(1)
		return countedSocket{Conn: conn, count: count}, err
	}
	return count
}

type countedSocket struct {
	net.Conn
	count *atomic.Int32
}

func (s countedSocket) Close() error {
	s.count.Add(-1)
	return s.Conn.Close()
}

func TestDropIdleEmptiesThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := testnode.New(t, testnode.Piped()).Options()
		sockets := countOpenSockets(options)
		client := newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
		for range 2 {
			conns := []driver.Conn{client.Connect(), client.Connect()}
			for _, conn := range conns {
				_, err := send(t, conn, "ping")
				require.NoError(t, err)
			}
			for _, conn := range conns {
				conn.Close(keepForReuse)
			}
			require.Equal(t, "connections before", sockets.Load(), 2)
			client.DropIdle()
			require.Equal(t, "connections after", sockets.Load(), 0)
		}
	})
}

// go-redis labels its metrics per client, so the number of clients must not grow while a node is down or unusable.
func TestFailedConnectionsShareTheirClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := testnode.New(t, testnode.Piped())
		options := server.Options()
		sockets := countOpenSockets(options)
		client := newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
		clients := make(map[*socketClient]bool)
		connectAndDiscard := func() {
			conn := client.Connect()
			_, _ = send(t, conn, "ping")
			clients[conn.(*dedicatedConn).client] = true
			conn.Close(discardConn)
		}
		connectAndDiscard()
		connectAndDiscard()
		require.Equal(t, "open sockets", sockets.Load(), 0)
		server.Kill()
		connectAndDiscard()
		connectAndDiscard()
		require.Equal(t, "clients", len(clients), 1)
	})
}
