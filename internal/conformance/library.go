package conformance

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Library is a module that plugs in a client library whose options are an O.
type Library[O any] struct {
	Option func(dial Dial, addrs ...string) O // without dial, the library's own way
	Client func(O) node.Client
	New    func([]O, ...redlock.Option) (*redlock.Locker, error)
}

// Test runs all tests of this package.
func (l Library[O]) Test(t *testing.T) {
	for name, test := range map[string]func(*subject){"hurry": l.hurry, "late writes": l.lateWrites, "locker": l.locker} {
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

func (s *subject) is(err, want error) {
	s.Helper()
	s.must(errors.Is(err, want), err, "for", want)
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
	s.is(ask(c, time.Minute), nil)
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
	s.is(ask(c, time.Minute), nil)
	s.must(writes.Load() == 0 && told.Swap(0) > 0, "a request that was not told before its answer")
	c.Close(true)
	receive(s, closed)
	s.must(told.Load() == 0, "writes that were told after Close")
}

// A lock is had, waited for and kept while a minority of the nodes is down.
func (l Library[O]) locker(s *subject) {
	others, ctx := redlocktest.New(s, 2), s.Context()
	a, b, c := l.Option(nil, s.server.Addr()), l.Option(nil, others.Node(0).Addr()), l.Option(nil, others.Node(1).Addr())
	locker, err := l.New([]O{a, b, c}, redlock.WithTTL(3*time.Second))
	s.is(err, nil)
	defer locker.Close()
	s.is(locker.Bootstrap(ctx), nil)
	s.server.Kill()
	k, err := locker.Lock(ctx, "x")
	s.is(err, nil)
	_, err = locker.TryLock(ctx, "x")
	s.is(err, redlock.ErrHeld)
	had, until := make(chan error, 1), k.Until()
	go func() { had <- locker.Do(ctx, "x", func(context.Context, *redlock.Lock) error { return nil }) }()
	s.eventually(func() bool { return k.Until().After(until) }) // it is renewed
	s.is(errors.Join(k.Unlock(ctx), receive(s, had)), nil)

	_, err = l.New([]O{b, b, c})
	s.is(err, redlock.ErrDuplicateNode)
	two := l.Option(nil, others.Node(0).Addr(), others.Node(1).Addr())
	_, err = l.New([]O{two})
	_, later := redlock.NewClients([]node.Client{l.Client(two)})
	for _, err := range []error{err, later} {
		s.must(errors.Is(err, redlock.ErrConfig) && strings.Contains(err.Error(), "each master a ClientOption of its own"), err)
	}
}
