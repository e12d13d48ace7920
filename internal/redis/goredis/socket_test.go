//go:build unix

package goredis

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

func mustConnectOverTCP(t *testing.T) (client, server net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err = net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err = listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return client, server
}

// A TCP reset discards unsent data, so that an abandoned request is not delivered later. A release should still be
// delivered, so its socket is closed normally.
func TestSocketIsResetOnlyIfARequestIsAbandoned(t *testing.T) {
	for name, row := range map[string]struct {
		beforeClose func(s *pooledSocket, server net.Conn)
		wantErr     error
	}{
		"unanswered request":    {func(*pooledSocket, net.Conn) {}, syscall.ECONNRESET},
		"under TLS":             {func(s *pooledSocket, _ net.Conn) { s.Conn = tls.Client(s.Conn, nil) }, syscall.ECONNRESET},
		"under ReportWrites":    {func(s *pooledSocket, _ net.Conn) { s.Conn = driver.ReportWrites(s.Conn, nil) }, syscall.ECONNRESET},
		"unanswered release":    {func(s *pooledSocket, _ net.Conn) { s.lingers.Store(true) }, nil},
		"the application exits": {func(s *pooledSocket, _ net.Conn) { _ = s.Conn.Close() }, nil},
		"answered request": {func(s *pooledSocket, server net.Conn) {
			_, _ = server.Write([]byte("1"))
			_, _ = s.Read(make([]byte, 1))
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			client, server := mustConnectOverTCP(t)
			socket := &pooledSocket{Conn: client, poolFailures: new(atomic.Uint64), lastWritten: new(atomic.Pointer[pooledSocket])}
			if _, err := socket.Write([]byte("request")); err != nil {
				t.Fatal(err)
			}
			row.beforeClose(socket, server)
			_ = socket.Close()
			if _, err := io.ReadAll(server); !errors.Is(err, row.wantErr) {
				t.Errorf("the server reads %v, want %v", err, row.wantErr)
			}
		})
	}
}
