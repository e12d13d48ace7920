package redlock_test

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// unclosed watches a Locker that the test never closes, and does not refer to it. The bubble fails if a goroutine of
// that Locker is left.
type unclosed struct {
	// client has the events. Its Locker is nil.
	*client
	programs []*redis.Client
	traffic  []*traffic
}

// traffic counts what one go-redis client, and the Locker with its options, do on the network.
type traffic struct{ conns, dials, writes atomic.Int64 }

type countedConn struct {
	net.Conn
	traffic   *traffic
	closeOnce sync.Once
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.traffic.writes.Add(1)
	return c.Conn.Write(p)
}

func (c *countedConn) Close() error {
	c.closeOnce.Do(func() { c.traffic.conns.Add(-1) })
	return c.Conn.Close()
}

// counting changes options so that their connections are counted.
func (t *traffic) counting(options *redis.Options) *redis.Options {
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		t.dials.Add(1)
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		t.conns.Add(1)
		return &countedConn{Conn: conn, traffic: t}, nil
	}
	return options
}

func (f *fleet) unclosed() *unclosed {
	f.audit.mayStayOpen = true
	u := &unclosed{client: &client{fleet: f}}
	for _, n := range f.embedded.Nodes() {
		counted := new(traffic)
		program := redis.NewClient(counted.counting(n.Options()))
		f.Cleanup(func() { _ = program.Close() })
		u.programs = append(u.programs, program)
		u.traffic = append(u.traffic, counted)
	}
	return u
}

func (u *unclosed) newLocker(opts ...redlock.Option) *redlock.Locker {
	var clients []redis.UniversalClient
	for _, program := range u.programs {
		clients = append(clients, program)
	}
	return u.newLockerOn(clients, opts...)
}

func (u *unclosed) newLockerOn(clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	u.Helper()
	l, err := redlock.New(clients, u.observing(opts)...)
	if err != nil {
		u.Fatal(err)
	}
	return l
}

func (u *unclosed) closeClients(which ...int) {
	for _, program := range pick(u.programs, which) {
		u.ok(program.Close())
	}
}

// collectAndWait collects the garbage, and gives a Locker the time to act on that.
func collectAndWait() {
	time.Sleep(sec) // A request that a slow node has yet to answer refers to the context of its call.
	collect()
	time.Sleep(6 * sec)
}

// isQuiet reports whether a node has no connection, and gets neither a dial nor a write for some seconds.
func (u *unclosed) isQuiet(i int) bool {
	t := u.traffic[i]
	before := t.dials.Load() + t.writes.Load()
	time.Sleep(3 * sec)
	return t.conns.Load() == 0 && t.dials.Load()+t.writes.Load() == before
}

func (u *unclosed) wantQuiet() {
	u.Helper()
	for i := range u.traffic {
		u.that(u.isQuiet(i), "node %d is not quiet, with %d connections", i, u.traffic[i].conns.Load())
	}
}

func (u *unclosed) wantOpen() {
	u.Helper()
	collectAndWait()
	u.same("nodes removed", len(u.events(redlock.NodeRemoved)), 0)
}

// wantNoTimer must be the last use of l. If l has a timer left, it notices that it is dropped, and closes.
func (u *unclosed) wantNoTimer(l *redlock.Locker) {
	u.Helper()
	runtime.KeepAlive(l)
	u.wantOpen()
}

func (u *unclosed) wantClosed() {
	u.Helper()
	collectAndWait()
	u.same("nodes removed", len(u.events(redlock.NodeRemoved)), len(u.traffic))
	u.same("abandoned", u.events(redlock.ReleaseAbandoned), "[]")
	u.wantQuiet()
}
