package dialer

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	tlsNodeTimeout = 250 * time.Millisecond
	tlsDialTimeout = 5 * time.Second
	// slowHandshake outlasts several requests, but not the DialTimeout.
	slowHandshake = 3100 * time.Millisecond
	// frozenHandshake outlasts every test.
	frozenHandshake = time.Hour
)

// tlsServers simulates an application's Dialer and the servers that its address resolves to.
type tlsServers struct {
	// handshakeTimes maps a server to the duration of its TLS handshake. A server without an entry refuses connections.
	handshakeTimes map[string]time.Duration
	// ignoresContext makes the Dialer act like tls.Dial.
	ignoresContext bool
	untilTestEnds  context.Context

	mu sync.Mutex
	// route lists the servers that successive dials reach, in rotation.
	route      []string
	dials      int
	handshakes map[string]int
}

// serverConn is a connection that records which server it reached.
type serverConn struct {
	net.Conn
	server string
}

func (s *tlsServers) newDialer(t *testing.T, addr string) *Dialer {
	s.untilTestEnds = t.Context()
	s.handshakes = make(map[string]int)
	options := &redis.Options{Addr: addr, Dialer: s.dial, TLSConfig: new(tls.Config), DialTimeout: tlsDialTimeout}
	return New(t.Context(), options, tlsNodeTimeout)
}

func (s *tlsServers) routeTo(route ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.route = route
}

func (s *tlsServers) handshakesWith(server string) int {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.handshakes[server]
}

func (s *tlsServers) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if s.ignoresContext {
		ctx = s.untilTestEnds
	}
	server, err := s.connectTCP(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(s.handshakeTimes[server]):
		return serverConn{Conn: driver.NoConn{}, server: server}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// connectTCP calls the hooks of ctx as a net.Dialer does, and counts the handshake that follows.
func (s *tlsServers) connectTCP(ctx context.Context) (server string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	server = s.route[s.dials%len(s.route)]
	s.dials++
	if trace := httptrace.ContextClientTrace(ctx); trace != nil {
		if trace.ConnectStart != nil {
			trace.ConnectStart("tcp", server)
		}
		defer func() { trace.ConnectDone("tcp", server, err) }()
	}
	if ctx.Err() != nil {
		return server, ctx.Err()
	}
	if _, listens := s.handshakeTimes[server]; !listens {
		return server, syscall.ECONNREFUSED
	}
	s.handshakes[server]++
	return server, nil
}

// dialUntilConnected retries until a dial succeeds, and returns the server reached and the total time.
func dialUntilConnected(t *testing.T, d *Dialer) (server string, took time.Duration) {
	t.Helper()
	began := time.Now()
	for time.Since(began) < time.Minute {
		if conn, err := d.DialForRequest("tcp", "master"); err == nil {
			return conn.(serverConn).server, time.Since(began)
		}
	}
	t.Fatal("no connection after a minute")
	return "", 0
}

// startDialToFrozenServer makes a request that times out on the server "frozen". Its dial continues in the background
// as a "late dial".
func startDialToFrozenServer(t *testing.T, servers *tlsServers, d *Dialer) {
	t.Helper()
	servers.handshakeTimes["frozen"] = frozenHandshake
	servers.routeTo("frozen")
	_, err := d.DialForRequest("tcp", "master")
	require.Equal(t, "dial to the frozen server", err, context.DeadlineExceeded)
}

// While a dial to a frozen server is pending, the address moves to a server whose TLS handshake outlasts several
// requests. Those requests must share one handshake instead of restarting it.
func TestSlowSuccessorGetsOneHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := tlsServers{handshakeTimes: map[string]time.Duration{"next": slowHandshake}}
		d := servers.newDialer(t, "master")
		startDialToFrozenServer(t, &servers, d)
		servers.routeTo("next")
		_, took := dialUntilConnected(t, d)
		require.Equal(t, "time", took, slowHandshake)
		require.Equal(t, "handshakes", servers.handshakesWith("next"), 1)
	})
}

// Dials alternate between the addresses a and b, and each TLS handshake outlasts several requests.
func TestSlowServerGetsOneHandshakeAtEachOfItsAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := tlsServers{handshakeTimes: map[string]time.Duration{"a": slowHandshake, "b": slowHandshake}}
		servers.routeTo("a", "b")
		_, took := dialUntilConnected(t, servers.newDialer(t, "master"))
		require.Equal(t, "time", took, slowHandshake)
		require.Equal(t, "handshakes", servers.handshakesWith("a")+servers.handshakesWith("b"), 2)
	})
}

// A dial to a frozen server continues after its request has timed out. The address then moves to "next", which refuses
// connections because it has no entry in handshakeTimes.
func TestLateDialDoesNotHideTheErrorOfASuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := tlsServers{handshakeTimes: map[string]time.Duration{}}
		d := servers.newDialer(t, "master")
		startDialToFrozenServer(t, &servers, d)
		servers.routeTo("next")
		_, err := d.DialForRequest("tcp", "master")
		require.Equal[error](t, "error", err, syscall.ECONNREFUSED)
	})
}

// The dial to the frozen server cannot be traced or cancelled, so it delays the next dial until the dial timeout. The
// first request has already used d.maxWait of that time.
func TestDialerThatIgnoresItsContextBlocksOnlyForTheDialTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const handshakeTime = time.Millisecond
		servers := tlsServers{handshakeTimes: map[string]time.Duration{"next": handshakeTime}, ignoresContext: true}
		d := servers.newDialer(t, "master")
		startDialToFrozenServer(t, &servers, d)
		servers.routeTo("next")
		_, took := dialUntilConnected(t, d)
		require.Equal(t, "time since the first dial", d.maxWait+took, tlsDialTimeout+handshakeTime)
	})
}

// A late dial is one that continues after its request has timed out. It normally prevents a second TLS handshake with
// the same server. Once a permitted second handshake succeeds, the late dial must not delay further dials.
func TestRepeatedHandshakeReplacesALateDialToTheSameAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := tlsServers{handshakeTimes: map[string]time.Duration{}}
		d := servers.newDialer(t, "master")
		startDialToFrozenServer(t, &servers, d)
		synctest.Wait()
		servers.handshakeTimes["frozen"] = time.Millisecond // A proxy has changed its backend.
		d.AllowRepeatedHandshake()
		for _, dial := range []string{"the repeated dial", "the next dial"} {
			_, took := dialUntilConnected(t, d)
			require.Equal(t, "time of "+dial, took, time.Millisecond)
		}
	})
}

// A hedge is a speculative dial by DialAnotherServer. It connects only if the address now points to a different server.
func TestHedgeUsesTheConnectionToAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := tlsServers{handshakeTimes: map[string]time.Duration{"paused": 0, "next": time.Millisecond}}
		d := servers.newDialer(t, "master")
		servers.routeTo("paused")
		dialUntilConnected(t, d)
		require.Equal(t, "hedge before the move", d.DialAnotherServer("tcp", "master"), false)
		servers.routeTo("next")
		require.Equal(t, "first hedge", d.DialAnotherServer("tcp", "master"), true)
		// The pool may have given that hedge an idle connection to the paused server.
		require.Equal(t, "second hedge", d.DialAnotherServer("tcp", "master"), true)
		server, _ := dialUntilConnected(t, d)
		require.Equal(t, "server", server, "next")
		require.Equal(t, "hedge after the move", d.DialAnotherServer("tcp", "master"), false)
		require.Equal(t, "handshakes with the paused server", servers.handshakesWith("paused"), 1)
		require.Equal(t, "handshakes with the next server", servers.handshakesWith("next"), 1)
	})
}

// The TLS handshake outlasts several requests. It must not be mistaken for an unresponsive Sentinel, which would start
// a second dial.
func TestSlowMasterBehindSentinelGetsOneHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := tlsServers{handshakeTimes: map[string]time.Duration{"slow": slowHandshake}}
		servers.routeTo("slow")
		dialUntilConnected(t, servers.newDialer(t, userclient.FailoverAddr))
		require.Equal(t, "handshakes", servers.handshakesWith("slow"), 1)
	})
}

func TestSubscriptionBehindSentinelMakesOneHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := tlsServers{handshakeTimes: map[string]time.Duration{"slow": slowHandshake}}
		servers.routeTo("slow")
		_, err := servers.newDialer(t, userclient.FailoverAddr).Dial(t.Context(), "tcp", "master")
		require.NoError(t, err)
		require.Equal(t, "handshakes", servers.handshakesWith("slow"), 1)
	})
}
