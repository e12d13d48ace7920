package address

import (
	"net"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// go-redis labels its metrics by client, so each new client adds series to those of the application.
func TestOneClientServesAllConnectionsToASentinel(t *testing.T) {
	t.Parallel()
	s := newFakeSentinel(t, sentinelView{id: "a", master: "old"})
	conn := &newFinderWithoutTimeout(t, s).sentinels[s.addr].conn
	require.NoError(t, conn.connect(t.Context()))
	first := conn.client
	// Like a TLS connection, this wrapper keeps go-redis from seeing that the socket is closed.
	var opaque net.Conn = struct{ net.Conn }{*conn.socket.Load()}
	conn.socket.Store(&opaque)
	_, err := conn.readReport(t.Context())
	require.NoError(t, err)

	conn.usedAt = time.Now().Add(-maxSentinelIdleTime)
	_, err = conn.ask(t.Context())
	require.NoError(t, err)

	s.update(func(v *sentinelView) { v.deniedCommands = []string{"get-master-addr-by-name"} })
	_, err = conn.ask(t.Context())
	require.Equal(t, "the Sentinel refuses", err != nil, true)

	s.update(func(v *sentinelView) { v.deniedCommands = nil })
	_, err = conn.ask(t.Context())
	require.NoError(t, err)
	require.Equal(t, "the client is the first one", conn.client == first, true)
	require.Eventually(t, hangTimeout, "the old connections are closed", func() bool { return len(s.connections()) == 1 })
}
