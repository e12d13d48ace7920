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

// Library is a module that plugs in a client library whose options are an O.
type Library[O any] struct {
	Option func(dial Dial, addrs ...string) O // without dial, the library's own way
	Client func(O) node.Client
}

// Test runs all tests of this package.
func (l Library[O]) Test(t *testing.T) {
	for name, test := range map[string]func(*subject){"hurry": l.hurry, "late writes": l.lateWrites} {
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

// A connection that was made in a hurry does not hurry for ever.
func (l Library[O]) hurry(s *subject) {
	const hurry = 200 * time.Millisecond
	var c node.Conn
	s.eventually(func() bool { // the machine may be busy
		c = l.Client(l.Option(nil, s.server.Addr())).Connect()
		return ask(c, hurry) == nil
	})
	defer c.Close(true)
	s.server.Delay(hurry)
	err := ask(c, time.Minute)
	s.must(err == nil, err)
}

// No write is told after its answer, or after Close: Unlock would take it for the next release.
func (l Library[O]) lateWrites(s *subject) {
	var told, writes atomic.Int64
	closed := make(chan struct{})
	client := l.Client(l.Option(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return hooked{conn, sync.OnceFunc(func() { close(closed) }), func(p []byte) (int, error) {
			writes.Add(1) // under way, and it returns late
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
