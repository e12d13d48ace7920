package conformance

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// lostKey is the key of a request that never reaches the server.
const lostKey = "lost-on-its-way"

// testResets checks that an abandoned connection is closed with a TCP reset, so that an unsent request cannot arrive
// late. A connection that carries only a release is closed normally.
func testResets(t *testing.T, newClient func(t *testing.T, n *redlocktest.Node, dial Dial) node.Client) {
	letTimeOut := func(*fixture) {}
	closeNode := func(f *fixture) { f.Close() }
	for name, row := range map[string]struct {
		op        protocol.Op
		abandon   func(*fixture)
		wantReset bool
	}{
		"an acquire times out":    {protocol.OpAcquire, letTimeOut, true},
		"a release times out":     {protocol.OpRelease, letTimeOut, false},
		"Close during an acquire": {protocol.OpAcquire, closeNode, true},
		"Close during a release":  {protocol.OpRelease, closeNode, false},
	} {
		t.Run("reset/"+name, func(t *testing.T) {
			t.Parallel()
			f := &fixture{T: t, server: redlocktest.New(t, 1).Node(0)}
			dropped := make(chan *droppingConn, 1)
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return &droppingConn{Conn: conn, dropped: dropped, wasReset: make(chan bool, 1)}, err
			}
			f.Router = transport.NewRouter(newClient(t, f.server, dial), nodeapi.Options{Timeout: shortTimeout})
			defer f.Close()
			f.waitForGrant(protocol.OpAcquire)
			f.waitForGrant(protocol.OpRelease)
			f.send(row.op, lostKey, "lost")
			conn := mustReceive(f, dropped)
			row.abandon(f)
			wasReset := mustReceive(f, conn.wasReset)
			require.Equal(f.T, "connection was reset", wasReset, row.wantReset)
		})
	}
}

// droppingConn drops the request for lostKey and all later requests, and reports how it is closed.
type droppingConn struct {
	net.Conn
	// dropped receives the connection whenever it drops a request, unless the channel is full.
	dropped       chan<- *droppingConn
	isDropping    atomic.Bool
	resetsOnClose atomic.Bool
	wasReset      chan bool
	closeOnce     sync.Once
}

func (c *droppingConn) Write(p []byte) (int, error) {
	if !c.isDropping.Load() && !strings.Contains(string(p), lostKey) {
		return c.Conn.Write(p)
	}
	c.isDropping.Store(true)
	select {
	case c.dropped <- c:
	default:
	}
	return len(p), nil
}

func (c *droppingConn) SetLinger(seconds int) error {
	c.resetsOnClose.Store(seconds == 0)
	return nil
}

func (c *droppingConn) Close() error {
	c.closeOnce.Do(func() { c.wasReset <- c.resetsOnClose.Load() })
	return c.Conn.Close()
}
