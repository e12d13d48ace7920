package main

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Through the proxy, echoed bytes return in order and no sooner than a round trip, and the server's close is forwarded.
func TestDelayProxy(t *testing.T) {
	const roundTrip = 6 * time.Millisecond
	server := must(net.Listen("tcp", "127.0.0.1:0"))
	defer server.Close()
	go func() {
		if conn, err := server.Accept(); err == nil {
			_, _ = io.CopyN(conn, conn, 3)
			_ = conn.Close()
		}
	}()
	proxy := startDelayProxy(server.Addr().String(), roundTrip)
	defer proxy.Close()
	conn := must(net.Dial("tcp", proxy.Addr().String()))
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(drainTimeout)))
	must(io.WriteString(conn, "ab"))
	time.Sleep(roundTrip / 6)
	began := time.Now()
	must(io.WriteString(conn, "c"))
	got, err := io.ReadAll(conn)
	if took := time.Since(began); string(got) != "abc" || err != nil || took < roundTrip {
		t.Errorf("got %q after %v (error: %v), want abc after at least %v", got, took, err, roundTrip)
	}
}
