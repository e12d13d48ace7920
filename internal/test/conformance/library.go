package conformance

import (
	"context"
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
	t.Run("hurry", func(t *testing.T) { l.testShortFirstDeadline(&subject{T: t, server: redlocktest.New(t, 1).Node(0)}) })
	TestDuplex(t, func(_ *testing.T, n *redlocktest.Node, dial Dial) node.Client {
		return l.Client(l.Option(dial, n.Addr()))
	})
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
