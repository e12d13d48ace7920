package endpointtest_test

import (
	"io"
	"net"
	"testing"

	"github.com/quorumlock/redlock/internal/test/endpointtest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// The failover tests acquire a lock immediately after CloseConnections, and assume that the old master cannot grant it.
func TestNoRequestIsForwardedAfterCloseConnections(t *testing.T) {
	server := redlocktest.New(t, 1).Node(0)
	forwarder := endpointtest.StartForwarder(t, server.Addr())
	// Closing this many connections takes long enough that a request would overtake a close in the background.
	conns := make([]net.Conn, 50)
	for range 10 {
		for i := range conns {
			conns[i] = connect(t, forwarder)
		}
		forwarder.CloseConnections()
		for i, conn := range conns {
			if err := ping(conn); err == nil {
				t.Fatalf("the server replied on connection %d after it was closed", i)
			}
			_ = conn.Close()
		}
	}
}

func connect(t *testing.T, forwarder *endpointtest.Forwarder) net.Conn {
	conn, err := net.Dial("tcp", forwarder.Addr())
	require.NoError(t, err)
	require.NoError(t, ping(conn))
	return conn
}

func ping(conn net.Conn) error {
	if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
		return err
	}
	_, err := io.ReadFull(conn, make([]byte, len("+PONG\r\n")))
	return err
}
