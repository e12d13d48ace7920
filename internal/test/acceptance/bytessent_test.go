package acceptance_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A short-lived process must not resend the scripts that the server has cached. The test uses a fake clock, so that
// a slow machine cannot add periodic checks or retries to the count.
func TestOneLockSendsFewBytesIfScriptsAreCached(t *testing.T) {
	t.Parallel()
	runSynctest(t, func(test *testing.T) {
		const maxBytes = 2000
		t := &fixture{T: test, Fleet: redlocktest.New(test, 1, redlocktest.Piped()), inBubble: true}
		require.NoError(t, t.mustBootstrap(t.mustOpen(redlock.New(t.Clients()))).Close())

		uncached := t.bytesSentForOneLock()
		cached := t.bytesSentForOneLock()

		t.Logf("the first Locker sent %d bytes, and the second %d", uncached, cached)
		t.assertTrue(uncached > maxBytes, "counted only %d bytes, although the scripts had to be sent", uncached)
		t.assertTrue(cached <= maxBytes, "sent %d bytes with cached scripts, want at most %d", cached, maxBytes)
	})
}

// bytesSentForOneLock creates a Locker, acquires and releases a lock, and closes the Locker. It returns the number of
// bytes written to all connections.
func (t *fixture) bytesSentForOneLock() int64 {
	t.Helper()
	var written atomic.Int64
	clients := t.clientsWith(func(options *redis.Options) {
		dial := options.Dialer
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return writeCountingConn{Conn: conn, written: &written}, nil
		}
	})
	locker := t.mustOpen(redlock.NewUniversal(clients[0]))
	doNothing := func(context.Context, *redlock.Lock) error { return nil }
	require.NoError(t, locker.Do(t.ctx(), "job", doNothing, redlock.Wait(time.Minute)))
	require.NoError(t, locker.Close())
	return written.Load()
}

type writeCountingConn struct {
	net.Conn
	written *atomic.Int64
}

func (c writeCountingConn) Write(data []byte) (int, error) {
	c.written.Add(int64(len(data)))
	return c.Conn.Write(data)
}
