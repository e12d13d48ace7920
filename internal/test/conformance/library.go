package conformance

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// Library describes the adapter for a client library whose options have the type O.
type Library[O any] struct {
	// Option returns the options for these addresses. If dial is nil, the library dials by itself.
	Option func(dial Dial, addrs ...string) O
	Client func(O) node.Client
}

// Test runs all tests of this package.
func (l Library[O]) Test(t *testing.T) {
	t.Run("short first deadline", func(t *testing.T) {
		l.testShortFirstDeadline(&fixture{T: t, server: redlocktest.New(t, 1).Node(0)})
	})
	TestDuplex(t, func(_ *testing.T, n *redlocktest.Node, dial Dial) node.Client {
		return l.Client(l.Option(dial, n.Addr()))
	})
	Test(t, func(n *redlocktest.Node, o nodeapi.Options, dial Dial) *transport.Router {
		return transport.NewRouter(l.Client(l.Option(dial, n.Addr())), o)
	})
}

func roundTrip(c node.Conn, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return c.Do(ctx, [][]any{{"EXISTS", "k"}}, make([]node.Result, 1))
}

// testShortFirstDeadline checks that a connection does not keep the short deadline of its first request.
func (l Library[O]) testShortFirstDeadline(f *fixture) {
	const firstTimeout = 200 * time.Millisecond
	var c node.Conn
	// An overloaded machine may need several attempts.
	require.Eventually(f.T, hangTimeout, "a first request meets the short deadline", func() bool {
		c = l.Client(l.Option(nil, f.server.Addr())).Connect()
		return roundTrip(c, firstTimeout) == nil
	})
	defer c.Close(true)
	f.server.Delay(firstTimeout)
	require.NoError(f.T, roundTrip(c, time.Minute))
}
