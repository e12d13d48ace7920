package dialer

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// frozenServer accepts connections, and counts those on which a client begins a TLS handshake. It never answers.
type frozenServer struct {
	listener   net.Listener
	handshakes atomic.Int32
	goroutines sync.WaitGroup
}

func startFrozenServer(t *testing.T) *frozenServer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &frozenServer{listener: listener}
	s.goroutines.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.goroutines.Go(func() { s.readUntilClosed(conn) })
		}
	})
	return s
}

func (s *frozenServer) readUntilClosed(conn net.Conn) {
	defer conn.Close()
	if received, _ := io.Copy(io.Discard, conn); received > 0 {
		s.handshakes.Add(1)
	}
}

// stop waits until the clients have closed all connections.
func (s *frozenServer) stop() {
	_ = s.listener.Close()
	s.goroutines.Wait()
}

// Repeated dials to a server that never answers must start only one TLS handshake, and must succeed once the address
// points to a healthy server.
func TestDialWithTLSAvoidsAFrozenServerAndFindsTheNext(t *testing.T) {
	t.Parallel()
	requireDialSkipsFrozenServer(t, func(options *redis.Options) driver.DialFunc {
		return (&tls.Dialer{Config: options.TLSConfig}).DialContext
	})
}

// requireDialSkipsFrozenServer uses real sockets, because it checks that the application's Dialer reports to a
// dialTrace.
func requireDialSkipsFrozenServer(t *testing.T, newAppDialer func(*redis.Options) driver.DialFunc) {
	slowtest.SkipUnlessEnabledOrRace(t)
	const nodeTimeout = 100 * time.Millisecond
	frozen := startFrozenServer(t)
	successor := httptest.NewTLSServer(http.NotFoundHandler())
	defer successor.Close()
	options := &redis.Options{TLSConfig: successor.Client().Transport.(*http.Transport).TLSClientConfig, DialTimeout: time.Minute}
	var master atomic.Value
	master.Store(frozen.listener.Addr().String())
	dial := newAppDialer(options)
	options.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dial(ctx, network, master.Load().(string))
	}
	d := New(t.Context(), options, nodeTimeout)

	for range 3 {
		_, err := d.DialForRequest("tcp", "master")
		require.Equal(t, "dial to the frozen server", err, context.DeadlineExceeded)
	}
	master.Store(successor.Listener.Addr().String())
	conn, err := d.DialForRequest("tcp", "master")
	// A busy machine may need longer than a request waits, but far less than the DialTimeout.
	for limit := time.Now().Add(options.DialTimeout / 2); err != nil && time.Now().Before(limit); {
		conn, err = d.DialForRequest("tcp", "master")
	}
	if err != nil {
		t.Fatalf("dial to the successor: %v", err)
	}
	defer conn.(*tls.Conn).Close()
	require.Equal(t, "server", conn.RemoteAddr().String(), successor.Listener.Addr().String())
	frozen.stop()
	require.Equal(t, "handshakes with the frozen server", frozen.handshakes.Load(), 1)
}
