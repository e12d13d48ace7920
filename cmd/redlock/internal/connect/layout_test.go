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
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Nodes can fail between a successful read and VerifyRead. The node list counts as verified only if a majority still
// responds.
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

// The library allows two node timeouts for connecting, because TLS takes several round trips. VerifyRead must also
// accept a handshake that takes slightly longer than one node timeout.
func TestListLengthAllowsForTheHandshake(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	const timeout = 2 * time.Second
	fleet := redlocktest.New(t, 1)
	web := httptest.NewTLSServer(nil) // Only the server's certificate is used.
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
