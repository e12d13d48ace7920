// Package acceptance_test tests what takes the whole stack: clients of go-redis, the library, its
// scripts, and servers that restart, fail over or ask for a password. What a Locker decides is
// tested in package redlock, and what one node answers in package node.
//
// Most behaviours are shown on embedded nodes in a bubble of testing/synctest, where waiting takes
// no time and no machine is too busy. Real servers are there for what embedded nodes do not know;
// with REDLOCK_TEST_LONG=1 the other behaviours are shown on them too.
package acceptance_test

import (
	"context"
	"errors"
	"flag"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// long is a TTL that no test on real servers lives to see the end of: a key that is gone was deleted.
	long = time.Minute
	// guard is by when everything must have happened. It is there for hangs.
	guard = 20 * time.Second
	// nodeTimeout is for Lockers whose nodes hang: each of them costs as long.
	nodeTimeout = 450 * time.Millisecond
)

var (
	nightly = os.Getenv("REDLOCK_TEST_LONG") != "" // there is time for everything
	brisk   = redlock.WithNodeTimeout(nodeTimeout)
	// unhurried is for a constructor that must refuse a real server. It accepts one that does not answer in time.
	unhurried = redlock.WithNodeTimeout(2 * time.Second)
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "1000") // The limits are in slots_test.go.
	debug.SetGCPercent(400)               // The scripts of embedded nodes make much garbage.
	logging.Disable()                     // what go-redis has to say about dead nodes
	// No test asks a name server: what is not in the hosts file does not exist.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no name server")
	}}
	m.Run()
}

type server = redlocktest.Node

// bed is a test and its nodes.
type bed struct {
	*testing.T
	*redlocktest.Fleet
	piped, booted bool
	// everyLocker are options for each Locker that the test makes from now on.
	everyLocker []redlock.Option
}

// onEach runs f on five embedded nodes, and at night on five real servers. Who needs Delay or Cut asks for Proxied.
func onEach(t *testing.T, f func(*bed), opts ...redlocktest.Option) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { inBubble(t, f, opts...) })
	if nightly {
		t.Run("servers", func(t *testing.T) { f(servers(t, 5, opts...)) })
	}
}

// onBoth runs f on real servers by day too.
func onBoth(t *testing.T, f func(*bed), opts ...redlocktest.Option) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { inBubble(t, f, opts...) })
	t.Run("servers", func(t *testing.T) { f(servers(t, 5, opts...)) })
}

// inBubble runs f on five embedded nodes and a clock that moves only when all goroutines wait.
func inBubble(t *testing.T, f func(*bed), opts ...redlocktest.Option) {
	runBubble(t, func(t *testing.T) {
		// A bubble in which something goes on for ever would never end.
		watchdog := time.AfterFunc(15*time.Minute, func() { panic(t.Name() + ": runs for ever") })
		t.Cleanup(func() { watchdog.Stop() })
		f(&bed{T: t, Fleet: redlocktest.New(t, 5, append(opts, redlocktest.Piped())...), piped: true})
	})
}

// onServers runs f on real servers, for what embedded nodes do not know: passwords, replicas, signals.
func onServers(t *testing.T, n int, f func(*bed), opts ...redlocktest.Option) {
	t.Parallel()
	f(servers(t, n, opts...))
}

func servers(t *testing.T, n int, opts ...redlocktest.Option) *bed {
	redlocktest.RequireServer(t)
	return inRealTime(t, n, append(opts, redlocktest.Processes())...)
}

// inRealTime starts nodes outside a bubble. They are embedded unless the options say otherwise.
func inRealTime(t *testing.T, n int, opts ...redlocktest.Option) *bed {
	takeServerSlot(t)
	return &bed{T: t, Fleet: redlocktest.New(t, n, opts...)}
}

// locker is of go-redis clients with their default options. The first one of a test bootstraps the nodes.
func (t *bed) locker(ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l := t.lockerOf(t.Clients(), ttl, opts...)
	if !t.booted {
		t.bootstrap(l)
	}
	return l
}

func (t *bed) lockerOf(clients []redis.UniversalClient, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return t.closing(redlock.New(clients, patient(ttl, slices.Concat(t.everyLocker, opts))...))
}

// lockerAt owns its clients.
func (t *bed) lockerAt(urls []string, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return t.closing(redlock.Open(urls, patient(ttl, slices.Concat(t.everyLocker, opts))...))
}

// patient allows for machines that are busy with other things: a node may take as long to answer as
// the TTL allows. And no quarantine is longer than it must be.
func patient(ttl time.Duration, opts []redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithTTL(ttl), redlock.WithNodeTimeout(min(ttl*2/5, 2*time.Second)),
		redlock.WithMinQuarantine(min(ttl, 10*time.Second))}, opts...)
}

func (t *bed) closing(l *redlock.Locker, err error) *redlock.Locker {
	t.Helper()
	t.ok(err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func (t *bed) bootstrap(l *redlock.Locker) *redlock.Locker {
	t.Helper()
	err := l.Bootstrap(t.ctx())
	for tries := 0; errs.BootstrapMayHaveStalled(err) && tries < 20; tries++ { // a busy machine may keep a node from answering
		time.Sleep(50 * time.Millisecond)
		err = l.Bootstrap(t.ctx())
	}
	t.ok(err)
	t.booted = true
	return l
}

// clientsWith makes clients with options of the test's own.
func (t *bed) clientsWith(set func(*redis.Options)) (clients []redis.UniversalClient) {
	for _, n := range t.Nodes() {
		o := n.Options()
		set(o)
		clients = append(clients, t.owned(redis.NewClient(o)))
	}
	return clients
}

func (t *bed) owned(c redis.UniversalClient) redis.UniversalClient {
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (t *bed) ctx() context.Context { return t.within(guard) }

func (t *bed) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// do runs a command of an operator.
func (t *bed) do(n *server, words ...any) {
	t.Helper()
	t.ok(n.Client().Do(t.ctx(), words...).Err())
}

func (t *bed) doAll(nodes []*server, words ...any) {
	t.Helper()
	for _, n := range nodes {
		t.do(n, words...)
	}
}

// outlastRequests sleeps until what a brisk Locker has sent to a node that is cut off is lost for good. At the very
// moment of its timeout a request may still be sent again.
func outlastRequests() { time.Sleep(nodeTimeout + nodeTimeout/2) }

func each(nodes []*server, f func(*server)) {
	for _, n := range nodes {
		f(n)
	}
}

func (t *bed) restart(n *server)      { t.ok(n.Restart()) }
func (t *bed) restartEmpty(n *server) { t.ok(n.RestartEmpty()) }

// get returns "" for a missing key.
func (t *bed) get(n *server, key string) string {
	t.Helper()
	v, err := n.Client().Get(t.ctx(), key).Result()
	if !errors.Is(err, redis.Nil) {
		t.ok(err)
	}
	return v
}

// left is the remaining time of a key; -1 if it never expires, -2 without key.
func (t *bed) left(n *server, key string) time.Duration {
	t.Helper()
	d, err := n.Client().PTTL(t.ctx(), key).Result()
	t.ok(err)
	return d
}

// freePort returns a port that no other test takes until this one ends.
func (t *bed) freePort() string {
	addr, reservation, err := ports.Reserve()
	t.ok(err)
	t.Cleanup(func() { _ = reservation.Close() })
	_, port, _ := net.SplitHostPort(addr)
	return port
}
