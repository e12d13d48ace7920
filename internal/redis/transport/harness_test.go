package transport

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/internal/test/testnode"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
)

// Most tests in this package consist of lines such as f.run("acquire k mine -> granted"). The text before the arrow is
// an action, here a request for the key "k" with the lock value "mine". The text after the arrow is the expected
// result. testdata/README.md describes the notation and its terms. R5, R7 and so on refer to docs/internals/rules.md.

const (
	// nodeTimeout is the node timeout in simulated time, where tests can assert exact durations.
	nodeTimeout = 100 * time.Millisecond
	// realNodeTimeout is the node timeout on real servers. It is long enough for an overloaded machine.
	realNodeTimeout = 20 * time.Second
	// hangTimeout only stops a test that hangs. It is not a performance requirement.
	hangTimeout = time.Minute
)

// goRedisLog captures the log of go-redis, which would be noisy because these tests break hundreds of connections.
var goRedisLog logRecorder

type logRecorder struct{ recorder[string] }

func (l *logRecorder) Printf(_ context.Context, format string, v ...any) {
	l.add(fmt.Sprintf(format, v...))
}

func TestMain(m *testing.M) {
	redis.SetLogger(&goRedisLog)
	debug.SetGCPercent(400)
	// Tests on real servers mostly wait. The command line can still override this value.
	_ = flag.Set("test.parallel", "8")
	os.Exit(m.Run())
}

// testEnv is the state that all nodes of one test share.
type testEnv struct {
	t             *testing.T
	simulated     bool // true for a synctest bubble, false for redis-server processes
	serverOptions []testnode.Option
	startTime     time.Time
	peerGroup     *peers.Group
	named         map[string]*nodeFixture // the nodes of a scenario, by name
	nodeCount     int                     // the number of nodes created so far
	failurePrefix string                  // the position in a scenario file, or the name of a test case
	repetition    int                     // the index of the current repetition of a line such as "3x ..."
	isPolling     bool                    // whether the current line is repeated until its expectation holds
	lastToken     uint64                  // the most recent fencing token in a reply
	cursor        string                  // the cursor returned by the last survey
	batch         []*call                 // requests that wait for the rest of their batch
	pendingChecks []func()                // functions that each wait for one reply and check it
}

// nodeFixture is a Node under test, together with its server, its network and a record of its callbacks.
type nodeFixture struct {
	// recreateNode replaces the node with a new one that has the same client and settings.
	recreateNode func()
	*testEnv
	*Node
	router             *Router // if set, receives single requests instead of Node
	server             testnode.Node
	appClient          *redis.Client // the application's client, from which the node was created
	network            testNetwork
	hasGuard           bool
	statusChanges      recorder[error]            // calls of OnStatusChange
	evictionWarnings   recorder[error]            // calls of OnEvictionPolicy
	subscriptionStates recorder[bool]             // true when the subscription comes up, false when it drops
	messages           recorder[protocol.Message] // messages received by the subscription
	unlisten           func()

	replicaWarnings   recorder[error] // calls of OnReplicas
	abandonedReleases recorder[error] // calls of OnReleaseAbandoned
}

// runSimulated runs a test against an embedded server in a synctest bubble, which panics if a goroutine leaks.
func runSimulated(t *testing.T, fn func(f *nodeFixture), opts ...testnode.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// A bubble starts on a whole second, which would hide bugs in parsing the reply to TIME.
		time.Sleep(600 * time.Millisecond)
		fn(newFixture(t, true, append(opts, testnode.Piped())))
	})
}

// newRealFixture starts a redis-server process and returns a node for it. It marks the test as slow.
func newRealFixture(t *testing.T, opts ...testnode.Option) *nodeFixture {
	t.Helper()
	slowtest.SkipUnlessEnabledOrRace(t)
	return newFixture(t, false, append(opts, testnode.Processes()))
}

func runSimulatedAndReal(t *testing.T, fn func(f *nodeFixture)) {
	t.Run("simulated", func(t *testing.T) { runSimulated(t, fn) })
	t.Run("real", func(t *testing.T) { fn(newRealFixture(t)) })
}

func newFixture(t *testing.T, simulated bool, opts []testnode.Option) *nodeFixture {
	first := nodeFixture{testEnv: newTestEnv(t, simulated, opts)}
	return first.newNodeOnNewServer("")
}

func newTestEnv(t *testing.T, simulated bool, opts []testnode.Option) *testEnv {
	return &testEnv{t: t, simulated: simulated, serverOptions: opts, startTime: time.Now(), peerGroup: peers.NewGroup()}
}

// newNodeOnNewServer starts another server with the same options and returns a node for it.
func (f *nodeFixture) newNodeOnNewServer(settings string) *nodeFixture {
	next := nodeFixture{testEnv: f.testEnv, server: testnode.New(f.t, f.serverOptions...)}
	return next.newNode(settings)
}

// newNode returns another node for the same server. Its client has the defaults of go-redis, except for the given
// settings and changes. testdata/README.md lists the settings.
func (f *nodeFixture) newNode(settings string, changes ...func(*redis.Options)) *nodeFixture {
	n := &nodeFixture{testEnv: f.testEnv, server: f.server}
	n.routeTo(f)
	o := &redis.Options{Addr: f.server.Addr(), Dialer: n.network.dial}
	var wrap string
	var behindSentinel bool
	rest := f.parseOptions(splitWords(settings), map[string]any{
		"user": &o.Username, "password": &o.Password, "db": &o.DB, "name": &o.ClientName, "wrap": &wrap,
		"sentinel": &behindSentinel,
	})
	if behindSentinel {
		o.Addr = userclient.FailoverAddr
	}
	for _, change := range changes {
		change(o)
	}
	n.appClient = redis.NewClient(o)
	f.t.Cleanup(func() { _ = n.appClient.Close() })
	client, known := map[string]redis.UniversalClient{
		"":          n.appClient,
		"client":    struct{ *redis.Client }{n.appClient},
		"interface": struct{ redis.UniversalClient }{n.appClient},
		"twice":     &struct{ redis.UniversalClient }{struct{ *redis.Client }{n.appClient}},
	}[wrap]
	require.Equal(f.t, f.failurePrefix+"the wrapper "+wrap+" is known", known, true)
	return n.replaceNode(client, strings.Join(rest, " "))
}

// replaceNode replaces the fixture's node with a new one that uses client, and returns the fixture.
func (f *nodeFixture) replaceNode(client redis.UniversalClient, settings string) *nodeFixture {
	f.recreateNode = func() { f.replaceNode(client, settings) }
	f.nodeCount++
	o := nodeapi.Options{Timeout: realNodeTimeout, Name: fmt.Sprint("node", f.nodeCount), Rules: protocol.Rules{MaxTTL: time.Minute, N: 3}}
	o.OnStatusChange = func(_ string, err error) { f.statusChanges.add(err) }
	o.OnEvictionPolicy = func(_ string, err error) { f.evictionWarnings.add(err) }
	o.OnReplicas = func(_ string, err error) { f.replicaWarnings.add(err) }
	o.OnReleaseAbandoned = func(_ protocol.Request, err error) { f.abandonedReleases.add(err) }
	if f.simulated {
		o.Timeout = nodeTimeout
	}
	var peer, watching, serial, direct bool
	unknown := f.parseOptions(splitWords(settings), map[string]any{
		"timeout": &o.Timeout, "guard": &o.Guard, "fencing": &o.Fencing, "maxttl": &o.MaxTTL, "least": &o.MinQuarantine,
		"stall": &o.StallTimeout, "n": &o.N, "lag": &o.Lag, "peer": &peer, "watching": &watching, "serial": &serial,
		"direct": &direct,
	})
	require.Equal(f.t, f.failurePrefix+"unknown settings", strings.Join(unknown, " "), "")
	if peer {
		o.Peers = f.peerGroup
	}
	if watching {
		o.OnNeedsCatchUp = func() { f.statusChanges.add(nodeerror.ErrCatchingUp) }
	}
	adapter := goredis.New(client, o.Timeout, 0)
	if serial {
		adapter = &serialClient{Client: adapter}
	}
	if direct {
		adapter = directClient{Client: adapter}
	}
	f.Node = New(adapter, o)
	f.Node.startMonitor()
	f.hasGuard = o.Guard
	f.t.Cleanup(f.Node.Close)
	// Stop the periodic check, so that nothing happens between two lines of the test.
	if f.monitorTimer != nil && !watching {
		f.withLock(func() { f.monitorTimer.Stop() })
	}
	return f
}

// addHook adds a hook to the application's client. It recreates the node, because a node runs only the hooks that
// existed when it was created.
func (f *nodeFixture) addHook(hook redis.Hook) {
	f.appClient.AddHook(hook)
	f.recreateNode()
}

func (f *nodeFixture) withLock(fn func()) {
	f.mu.Lock()
	defer f.unlockAndRunCallbacks()
	fn()
}

// mustCommand runs a command directly on the server, bypassing the node, and returns the reply.
func (f *nodeFixture) mustCommand(words ...any) any {
	f.t.Helper()
	v, err := f.server.Client().Do(f.t.Context(), words...).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		f.t.Fatalf("%s%v: %v", f.failurePrefix, words, err)
	}
	return v
}

func (f *nodeFixture) infoField(section, field string) string {
	return servercheck.InfoField(fmt.Sprint(f.mustCommand("INFO", section)), field)
}

// replicateFrom makes the fixture's server a replica of master's server.
func (f *nodeFixture) replicateFrom(master *nodeFixture) {
	f.run("REPLICAOF " + strings.Replace(master.server.Addr(), ":", " ", 1))
}

// demote makes the server a replica of a port that never answers, so it keeps its data.
func (f *nodeFixture) demote() {
	master, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = master.Close() })
	f.mustCommand("REPLICAOF", "127.0.0.1", master.Addr().(*net.TCPAddr).Port)
}

// pollUntil reports whether ok returns true within hangTimeout. Unlike require.Eventually it polls at a fixed interval,
// which determines how far simulated time advances and how many requests an "until" line sends.
func pollUntil(ok func() bool) bool {
	for end := time.Now().Add(hangTimeout); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// recorder is a concurrency-safe queue of values that other goroutines report.
type recorder[T any] struct {
	mu     sync.Mutex
	values []T
}

func (r *recorder[T]) add(v T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values = append(r.values, v)
}

// take removes and returns up to n of the oldest values.
func (r *recorder[T]) take(n int) (taken []T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n = min(n, len(r.values))
	taken = r.values[:n:n]
	r.values = r.values[n:]
	return taken
}

// waitForNext removes and returns the oldest value. It returns the zero value if none arrives within hangTimeout.
func (r *recorder[T]) waitForNext() (v T) {
	var taken []T
	arrived := pollUntil(func() bool {
		taken = r.take(1)
		return len(taken) > 0
	})
	if arrived {
		v = taken[0]
	}
	return v
}

// drain removes and returns all values.
func (r *recorder[T]) drain() []T { return r.take(1 << 30) }

// countGoroutines counts the goroutines of this package, its subpackages, the goredis adapter and go-redis. It ignores
// tests, servers, and the runtime's cleanup of a garbage-collected go-redis pool. A test that calls it cannot run
// in parallel.
func countGoroutines() (count int) {
	// Stack traces include file paths, so each pattern matches a package as well as its subpackages.
	counted := []string{"internal/redis/transport/", "internal/redis/goredis/", "redis/go-redis/"}
	ignored := []string{"transport.Test", "redlocktest.", "maintnotifications.", "runtime.runCleanups"}
	buf := make([]byte, 4<<20)
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		has := func(part string) bool { return strings.Contains(stack, part) }
		if slices.ContainsFunc(counted, has) && !slices.ContainsFunc(ignored, has) {
			count++
		}
	}
	return count
}
