package main

import (
	"io"
	"net"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestInitBytesSumsAllPackages(t *testing.T) {
	const trace = `init os @0.3 ms, 0.1 ms clock, 400 bytes, 12 allocs
init example.com/scripts @1.2 ms, 4.0 ms clock, 2000 bytes, 30 allocs
the program wrote 7 bytes
`
	if got := initBytes(trace); got != 2400 {
		t.Errorf("got %v bytes, want 2400", got)
	}
	require.ErrorContains(t, catchAbort(func() { initBytes("another format") }), "found no GODEBUG=inittrace=1 lines")
}

func TestBytesReceivedExcludesItsOwnRequests(t *testing.T) {
	redlocktest.RequireServer(t)
	addr := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Addr()
	const request = "QUIT\r\n"
	got := bytesReceived(addr, func() {
		conn := must(net.Dial("tcp", addr))
		defer conn.Close()
		must(io.WriteString(conn, request))
		must(io.ReadAll(conn))
	})
	if got != float64(len(request)) {
		t.Errorf("got %v bytes, want %d", got, len(request))
	}
}
