package conformance

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// lostKey is the key of a request that never reaches the server.
const lostKey = "lost-on-its-way"

// testResets checks that a connection which is given up ends with a reset, unless it carries only a release.
func testResets(t *testing.T, newClient func(t *testing.T, n *redlocktest.Node, dial Dial) node.Client) {
	wait := func(*subject) {}
	closeNode := func(s *subject) { s.Close() }
	for name, row := range map[string]struct {
		op        node.Op
		next      func(*subject)
		wantReset bool
	}{
		"an acquire times out":    {node.Acquire, wait, true},
		"a release times out":     {node.Release, wait, false},
		"Close during an acquire": {node.Acquire, closeNode, true},
		"Close during a release":  {node.Release, closeNode, false},
	} {
		t.Run("reset/"+name, func(t *testing.T) {
			t.Parallel()
			s := &subject{T: t, server: redlocktest.New(t, 1).Node(0)}
			losses := make(chan *losingConn, 1)
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return &losingConn{Conn: conn, losses: losses, wasReset: make(chan bool, 1)}, err
			}
			s.Redis = node.NewClient(newClient(t, s.server, dial), node.Options{Timeout: timeout})
			defer s.Close()
			s.awaitGrant(node.Acquire)
			s.awaitGrant(node.Release)
			s.send(row.op, lostKey, "lost")
			conn := receive(s, losses)
			row.next(s)
			wasReset := receive(s, conn.wasReset)
			s.must(wasReset == row.wantReset, "the connection was reset:", wasReset)
		})
	}
}

// losingConn loses the request for lostKey and all later ones, and reports how it is closed.
type losingConn struct {
	net.Conn
	// losses gets the connection when it begins to lose requests, if there is room.
	losses        chan<- *losingConn
	isLosing      atomic.Bool
	resetsOnClose atomic.Bool
	wasReset      chan bool
	closeOnce     sync.Once
}

func (c *losingConn) Write(p []byte) (int, error) {
	if !c.isLosing.Load() && !strings.Contains(string(p), lostKey) {
		return c.Conn.Write(p)
	}
	c.isLosing.Store(true)
	select {
	case c.losses <- c:
	default:
	}
	return len(p), nil
}

func (c *losingConn) SetLinger(seconds int) error {
	c.resetsOnClose.Store(seconds == 0)
	return nil
}

func (c *losingConn) Close() error {
	c.closeOnce.Do(func() { c.wasReset <- c.resetsOnClose.Load() })
	return c.Conn.Close()
}
