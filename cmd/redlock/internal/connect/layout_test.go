package connect

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Nodes that answered the Locker, and fail before their epochs are read, do not confirm the list.
func TestListLengthMustBeConfirmedByAMajority(t *testing.T) {
	fleet := redlocktest.New(t, 3)
	flags := Flags{Nodes: fleet.URLs(), NodeTimeout: clitest.SlowTimeout}
	fleet.Node(0).Kill()
	require.NoError(t, flags.VerifyRead(nil, flags.Fleets()...))
	fleet.Node(1).Kill()
	if err := flags.VerifyRead(nil, flags.Fleets()...); !errors.Is(err, redlock.ErrNoQuorum) {
		t.Errorf("with two of three nodes down: %v, want ErrNoQuorum", err)
	}
}

// The library gives a node two node timeouts to connect, since TLS takes several round trips.
// A node that it has reached must not count as silent when its epoch is read.
func TestListLengthAllowsForTheHandshake(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Second
	fleet := redlocktest.New(t, 1)
	web := httptest.NewTLSServer(nil) // It lends its certificate.
	defer web.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", web.TLS)
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		time.Sleep(timeout + timeout/20) // The handshake begins with the first read.
		server, err := net.Dial("tcp", fleet.Node(0).Addr())
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		_, _ = io.Copy(server, client)
	}()

	flags := Flags{Nodes: NodeList{"rediss://" + listener.Addr().String() + "?skip_verify=true"}, NodeTimeout: timeout}
	require.NoError(t, flags.VerifyRead(nil, flags.Fleets()...))
}
