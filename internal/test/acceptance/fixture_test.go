// Package acceptance_test tests the whole stack: go-redis clients, the library, its scripts, and servers that restart,
// fail over or require a password. Package redlock tests the decisions of a Locker, and package transport tests the
// replies of a single node.
//
// Most tests run on embedded nodes in a testing/synctest bubble, where waiting takes no time and machine load has no
// effect. Real servers cover the features that embedded nodes lack. With REDLOCK_TEST_LONG=1, the tests that use
// runOnFiveNodes run on real servers too. The fixtures mark nearly all tests as slow, so a plain go test skips them.
//
// References such as R9 point to docs/internals/rules.md. The tests use these terms from it:
//   - The epoch is the restart guard's record on a node. Deleting it sends the node into quarantine.
//   - A node catches up after its quarantine: it gets a token floor and a copy of the long locks, and then votes again.
//   - A long lock has a TTL above the MaxTTL of the fleet, so a quarantine alone does not protect it.
//   - A voter is a hash slot of a Redis Cluster that acts as a node.
//   - In a handoff, a release gives the lock directly to the next waiter.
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
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// minuteTTL outlasts a test on real servers, so a key that is missing was deleted and did not expire.
	minuteTTL = time.Minute
	// hangTimeout limits calls and waits. It exists only to detect hangs.
	hangTimeout = 20 * time.Second
	// endlessTimeout is so long that a call which waits for it counts as hung.
	endlessTimeout = 3 * hangTimeout
	// nodeTimeout is the timeout for tests with unresponsive nodes, which have to wait for it to pass.
	nodeTimeout = 450 * time.Millisecond
)

var (
	longTestsEnabled     = os.Getenv("REDLOCK_TEST_LONG") != ""
	withShortNodeTimeout = redlock.WithNodeTimeout(nodeTimeout)
	// withLongNodeTimeout is for a constructor that must reject a real server. A constructor accepts a server that does
	// not respond in time.
	withLongNodeTimeout = redlock.WithNodeTimeout(2 * time.Second)
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "1000") // The limits are in parallelism_test.go.
	debug.SetGCPercent(400)               // Scripts on embedded nodes allocate heavily.
	logging.Disable()                     // go-redis logs each failed dial.
	// Disable DNS, so that only the names in the hosts file resolve.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no name server")
	}}
	m.Run()
}

type server = redlocktest.Node

// fixture combines a test with its nodes. Fleet is nil if the test manages its own servers.
type fixture struct {
	*testing.T
	*redlocktest.Fleet
	// inBubble is true if the test runs in a synctest bubble.
	inBubble bool
	// bootstrapped is true after the first call to mustBootstrap.
	bootstrapped bool
	// defaultOptions apply to each later call to newLocker, lockerFromClients and lockerFromURLs.
	defaultOptions []redlock.Option
}

// runOnFiveNodes runs f in a bubble on five embedded nodes, and with REDLOCK_TEST_LONG=1 also on five real servers.
// Pass redlocktest.Proxied if f uses Delay or Cut.
func runOnFiveNodes(t *testing.T, f func(*fixture), opts ...redlocktest.Option) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { runOnFiveSimulatedNodes(t, f, opts...) })
	if longTestsEnabled {
		t.Run("servers", func(t *testing.T) { f(startServers(t, 5, opts...)) })
	}
}

// runInBubbleAndOnServers is like runOnFiveNodes, but always includes the real servers.
func runInBubbleAndOnServers(t *testing.T, f func(*fixture), opts ...redlocktest.Option) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { runOnFiveSimulatedNodes(t, f, opts...) })
	t.Run("servers", func(t *testing.T) { f(startServers(t, 5, opts...)) })
}

// runOnFiveSimulatedNodes runs f on five embedded nodes, with a fake clock that advances only when all goroutines are
// blocked (a synctest bubble).
func runOnFiveSimulatedNodes(t *testing.T, f func(*fixture), opts ...redlocktest.Option) {
	runSynctest(t, func(t *testing.T) {
		// Periodic timers keep a hung bubble from being reported as a deadlock.
		watchdog := time.AfterFunc(15*time.Minute, func() {
			panic(t.Name() + ": still running after 15 minutes of simulated time")
		})
		t.Cleanup(func() { watchdog.Stop() })
		f(&fixture{T: t, Fleet: redlocktest.New(t, 5, append(opts, redlocktest.Piped())...), inBubble: true})
	})
}

// runOnServers runs f on n real servers, for features that embedded nodes lack: passwords, replicas and signals.
func runOnServers(t *testing.T, n int, f func(*fixture), opts ...redlocktest.Option) {
	t.Parallel()
	f(startServers(t, n, opts...))
}

func startServers(t *testing.T, n int, opts ...redlocktest.Option) *fixture {
	redlocktest.RequireServer(t)
	return startNodesInRealTime(t, n, append(opts, redlocktest.Processes())...)
}

// startNodesInRealTime starts nodes outside a bubble. They are embedded unless the options say otherwise.
func startNodesInRealTime(t *testing.T, n int, opts ...redlocktest.Option) *fixture {
	takeServerSlot(t)
	return &fixture{T: t, Fleet: redlocktest.New(t, n, opts...)}
}

// newLocker creates a Locker on all nodes, using default go-redis clients. It bootstraps the nodes unless the test has
// already done so.
func (t *fixture) newLocker(ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	locker := t.lockerFromClients(t.Clients(), ttl, opts...)
	if !t.bootstrapped {
		t.mustBootstrap(locker)
	}
	return locker
}

func (t *fixture) lockerFromClients(
	clients []redis.UniversalClient, ttl time.Duration, opts ...redlock.Option,
) *redlock.Locker {
	t.Helper()
	return t.mustOpen(redlock.New(clients, testOptions(ttl, slices.Concat(t.defaultOptions, opts)...)...))
}

// lockerFromURLs creates a Locker with redlock.Open, so the Locker owns its clients.
func (t *fixture) lockerFromURLs(urls []string, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return t.mustOpen(redlock.Open(urls, testOptions(ttl, slices.Concat(t.defaultOptions, opts)...)...))
}

// testOptions prepends the TTL, a generous node timeout and a short quarantine to opts. The node timeout is as long as
// the TTL allows, up to 2 s, so that the tests pass on a loaded machine.
func testOptions(ttl time.Duration, opts ...redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithTTL(ttl), redlock.WithNodeTimeout(min(ttl*2/5, 2*time.Second)),
		redlock.WithMinQuarantine(min(ttl, 10*time.Second))}, opts...)
}

// mustOpen takes the results of a constructor, and closes the Locker when the test ends.
func (t *fixture) mustOpen(locker *redlock.Locker, err error) *redlock.Locker {
	t.Helper()
	require.NoError(t, err)
	t.Cleanup(func() { holders.ReleaseAndClose(locker) })
	return locker
}

func (t *fixture) mustBootstrap(locker *redlock.Locker) *redlock.Locker {
	t.Helper()
	err := locker.Bootstrap(t.ctx())
	// On a loaded machine, a node may not respond in time.
	for tries := 0; errs.BootstrapMayHaveStalled(err) && tries < 20; tries++ {
		time.Sleep(50 * time.Millisecond)
		err = locker.Bootstrap(t.ctx())
	}
	require.NoError(t, err)
	t.bootstrapped = true
	return locker
}

// clientsWith creates a client for each node, after configure has modified its options.
func (t *fixture) clientsWith(configure func(*redis.Options)) (clients []redis.UniversalClient) {
	for _, n := range t.Nodes() {
		o := n.Options()
		configure(o)
		clients = append(clients, t.closeOnCleanup(redis.NewClient(o)))
	}
	return clients
}

func (t *fixture) closeOnCleanup(c redis.UniversalClient) redis.UniversalClient {
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// ctx returns a context that expires after hangTimeout.
func (t *fixture) ctx() context.Context { return t.timeoutCtx(hangTimeout) }

func (t *fixture) timeoutCtx(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// runCommand sends a Redis command directly to a node, and stops the test if the command fails.
func (t *fixture) runCommand(n *server, args ...any) {
	t.Helper()
	require.NoError(t, n.Client().Do(t.ctx(), args...).Err())
}

func (t *fixture) runCommandOnAll(nodes []*server, args ...any) {
	t.Helper()
	for _, n := range nodes {
		t.runCommand(n, args...)
	}
}

// waitForRequestsToTimeOut sleeps until a Locker with withShortNodeTimeout has given up its requests to a partitioned
// node. It adds a margin, because a request may still be resent at the moment of its timeout.
func waitForRequestsToTimeOut() { time.Sleep(nodeTimeout + nodeTimeout/2) }

func forEach(nodes []*server, f func(*server)) {
	for _, n := range nodes {
		f(n)
	}
}

func (t *fixture) restart(n *server)      { require.NoError(t, n.Restart()) }
func (t *fixture) restartEmpty(n *server) { require.NoError(t, n.RestartEmpty()) }

// mustGet returns the value of a key, or "" if the key is missing.
func (t *fixture) mustGet(n *server, key string) string {
	t.Helper()
	v, err := n.Client().Get(t.ctx(), key).Result()
	if !errors.Is(err, redis.Nil) {
		require.NoError(t, err)
	}
	return v
}

// mustPTTL returns the remaining TTL of a key, -1 if the key never expires, or -2 if it is missing.
func (t *fixture) mustPTTL(n *server, key string) time.Duration {
	t.Helper()
	d, err := n.Client().PTTL(t.ctx(), key).Result()
	require.NoError(t, err)
	return d
}

// freePort reserves a port until the test ends.
func (t *fixture) freePort() string {
	addr, reservation, err := ports.Reserve()
	require.NoError(t, err)
	t.Cleanup(func() { _ = reservation.Close() })
	_, port, _ := net.SplitHostPort(addr)
	return port
}
