package conformance

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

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
	for name, test := range map[string]func(*subject){"hurry": l.testShortFirstDeadline, "late writes": l.testLateWrites} {
		t.Run(name, func(t *testing.T) { test(&subject{T: t, server: redlocktest.New(t, 1).Node(0)}) })
	}
	Test(t, func(n *redlocktest.Node, o node.Options, dial Dial) *node.Redis {
		return node.NewClient(l.Client(l.Option(dial, n.Addr())), o)
	})
}

func ask(c node.Conn, within time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	return c.Do(ctx, [][]any{{"EXISTS", "k"}}, make([]node.Result, 1))
}

// testShortFirstDeadline checks that a connection does not keep the short deadline of its first request.
func (l Library[O]) testShortFirstDeadline(s *subject) {
	const hurry = 200 * time.Millisecond
	var c node.Conn
	s.eventually(func() bool { // A busy machine may need several tries.
		c = l.Client(l.Option(nil, s.server.Addr())).Connect()
		return ask(c, hurry) == nil
	})
	defer c.Close(true)
	s.server.Delay(hurry)
	err := ask(c, time.Minute)
	s.must(err == nil, err)
}

// testLateWrites checks that no write is reported after its reply or after Close. Unlock would take
// such a report for the write of its release.
func (l Library[O]) testLateWrites(s *subject) {
	var told, writes atomic.Int64
	closed := make(chan struct{})
	client := l.Client(l.Option(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return hookedConn{conn, sync.OnceFunc(func() { close(closed) }), func(p []byte) (int, error) {
			writes.Add(1) // The write is under way, and returns late.
			defer writes.Add(-1)
			defer time.Sleep(20 * time.Millisecond)
			return conn.Write(p)
		}}, err
	}, s.server.Addr())).(node.Teller)
	client.Tell(func() { told.Add(1) })
	c := client.Connect()
	err := ask(c, time.Minute)
	s.must(err == nil && writes.Load() == 0 && told.Swap(0) > 0, "a request that was not told before its answer", err)
	c.Close(true)
	receive(s, closed)
	s.must(told.Load() == 0, "writes that were told after Close")
}
