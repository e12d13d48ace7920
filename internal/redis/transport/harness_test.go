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

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/transport/peers"
	"github.com/quorumlock/redlock/internal/test/testnode"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	// exact is the node timeout in bubbles, where time stands still while anything runs.
	exact = 100 * time.Millisecond
	// ample is the node timeout on real servers, for a busy machine.
	ample = 20 * time.Second
	// patience ends a test that hangs. It measures nothing.
	patience = time.Minute
)

// logged has what go-redis logs: these tests break hundreds of connections.
var logged logbook

type logbook struct{ record[string] }

func (l *logbook) Printf(_ context.Context, format string, v ...any) {
	l.add(fmt.Sprintf(format, v...))
}

func TestMain(m *testing.M) {
	redis.SetLogger(&logged)
	debug.SetGCPercent(400)
	_ = flag.Set("test.parallel", "8") // Tests on real servers mostly wait. The command line can still choose another number.
	os.Exit(m.Run())
}

// stage is what the nodes of one test share.
type stage struct {
	t             *testing.T
	simulated     bool // in a bubble, on embedded servers; otherwise on processes
	serverOptions []testnode.Option
	began         time.Time
	list          *peers.Group
	named         map[string]*subject // the nodes of a transcript
	nodes         int                 // how many were made
	at            string              // the place in a transcript
	i             int                 // counts the repetitions of a line
	until         bool                // says that the line is repeated until its expectation holds
	token         uint64              // the last one that a node has answered
	cursor        string              // of the last survey
	batch         []*call             // requests that wait for the rest of their batch
	open          []func()            // each waits for a reply, and checks it
}

// subject is a node that is tested, with all around it. Tests speak to it in the notation
// of testdata/README.md.
type subject struct {
	// remake replaces the node by one of the same client and settings.
	remake func()
	*stage
	*Node
	router   *Router // takes single requests in the place of Node, if it is set
	server   testnode.Node
	program  *redis.Client // the node was made of it
	wire     network
	hasGuard bool
	told     record[error]            // by OnStatusChange
	warned   record[error]            // by OnEvictionPolicy
	ups      record[bool]             // of its subscription
	messages record[protocol.Message] // that it has heard there
	unlisten func()

	warnedOfReplicas record[error] // by OnReplicas
	abandoned        record[error] // by OnReleaseAbandoned
}

// simulated runs f in a bubble, which panics if a goroutine is left over.
func simulated(t *testing.T, f func(s *subject), opts ...testnode.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(600 * time.Millisecond) // a bubble begins at a full second, which would hide faults in reading TIME
		f(start(t, true, append(opts, testnode.Piped())))
	})
}

// process returns a node on a real server.
func process(t *testing.T, opts ...testnode.Option) *subject {
	t.Helper()
	return start(t, false, append(opts, testnode.Processes()))
}

func onBoth(t *testing.T, f func(s *subject)) {
	t.Run("simulated", func(t *testing.T) { simulated(t, f) })
	t.Run("real", func(t *testing.T) { f(process(t)) })
}

func start(t *testing.T, simulated bool, opts []testnode.Option) *subject {
	first := subject{stage: newStage(t, simulated, opts)}
	return first.beside("")
}

func newStage(t *testing.T, simulated bool, opts []testnode.Option) *stage {
	return &stage{t: t, simulated: simulated, serverOptions: opts, began: time.Now(), list: peers.NewGroup()}
}

// beside makes a node on a new server.
func (s *subject) beside(settings string) *subject {
	next := subject{stage: s.stage, server: testnode.New(s.t, s.serverOptions...)}
	return next.another(settings)
}

// another makes a node on the same server, of a client with the defaults of go-redis.
func (s *subject) another(settings string, changes ...func(*redis.Options)) *subject {
	n := &subject{stage: s.stage, server: s.server}
	n.lead(s)
	o := &redis.Options{Addr: s.server.Addr(), Dialer: n.wire.dial}
	var wrap string
	var behindSentinel bool
	rest := s.set(split(settings), map[string]any{
		"user": &o.Username, "password": &o.Password, "db": &o.DB, "name": &o.ClientName, "wrap": &wrap,
		"sentinel": &behindSentinel,
	})
	if behindSentinel {
		o.Addr = userclient.FailoverAddr
	}
	for _, change := range changes {
		change(o)
	}
	n.program = redis.NewClient(o)
	s.t.Cleanup(func() { _ = n.program.Close() })
	client, known := map[string]redis.UniversalClient{
		"":          n.program,
		"client":    struct{ *redis.Client }{n.program},
		"interface": struct{ redis.UniversalClient }{n.program},
		"twice":     &struct{ redis.UniversalClient }{struct{ *redis.Client }{n.program}},
	}[wrap]
	require.Equal(s.t, s.at+"the wrapper "+wrap+" is known", known, true)
	return n.of(client, strings.Join(rest, " "))
}

// of replaces the node by one of this client.
func (s *subject) of(client redis.UniversalClient, settings string) *subject {
	s.remake = func() { s.of(client, settings) }
	s.nodes++
	o := Options{Timeout: ample, Name: fmt.Sprint("node", s.nodes), Rules: protocol.Rules{MaxTTL: time.Minute, N: 3}}
	o.OnStatusChange = func(_ string, err error) { s.told.add(err) }
	o.OnEvictionPolicy = func(_ string, err error) { s.warned.add(err) }
	o.OnReplicas = func(_ string, err error) { s.warnedOfReplicas.add(err) }
	o.OnReleaseAbandoned = func(_ protocol.Request, err error) { s.abandoned.add(err) }
	if s.simulated {
		o.Timeout = exact
	}
	var peer, watching, serial, direct bool
	unknown := s.set(split(settings), map[string]any{
		"timeout": &o.Timeout, "guard": &o.Guard, "fencing": &o.Fencing, "maxttl": &o.MaxTTL, "least": &o.MinQuarantine,
		"stall": &o.StallTimeout, "n": &o.N, "lag": &o.Lag, "peer": &peer, "watching": &watching, "serial": &serial,
		"direct": &direct,
	})
	require.Equal(s.t, s.at+"unknown settings", strings.Join(unknown, " "), "")
	if peer {
		o.Peers = s.list
	}
	if watching {
		o.OnNeedsCatchUp = func() { s.told.add(nodeerror.ErrCatchingUp) }
	}
	adapter := goredis.New(client, o.Timeout, 0)
	if serial {
		adapter = &serialClient{Client: adapter}
	}
	if direct {
		adapter = directClient{Client: adapter}
	}
	s.Node = New(adapter, o)
	s.hasGuard = o.Guard
	s.t.Cleanup(s.Node.Close)
	if s.monitorTimer != nil && !watching { // so that nothing happens between two lines
		s.locked(func() { s.monitorTimer.Stop() })
	}
	return s
}

// addHook gives the program's client a hook, and replaces the node, which runs only the hooks that it was made with.
func (s *subject) addHook(hook redis.Hook) {
	s.program.AddHook(hook)
	s.remake()
}

func (s *subject) locked(f func()) {
	s.mu.Lock()
	defer s.unlockAndRunCallbacks()
	f()
}

// command is executed for an administrator.
func (s *subject) command(words ...any) any {
	s.t.Helper()
	v, err := s.server.Client().Do(s.t.Context(), words...).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		s.t.Fatalf("%s%v: %v", s.at, words, err)
	}
	return v
}

func (s *subject) info(section, field string) string {
	return servercheck.InfoField(fmt.Sprint(s.command("INFO", section)), field)
}

// follow makes the server a replica of that of master.
func (s *subject) follow(master *subject) {
	s.do("REPLICAOF " + strings.Replace(master.server.Addr(), ":", " ", 1))
}

// demote makes the server a replica of a port that never answers, so it keeps its data.
func (s *subject) demote() {
	master, err := net.Listen("tcp", "127.0.0.1:0")
	require.Equal(s.t, "listen", err, nil)
	s.t.Cleanup(func() { _ = master.Close() })
	s.command("REPLICAOF", "127.0.0.1", master.Addr().(*net.TCPAddr).Port)
}

// eventually reports whether ok holds before patience ends.
func eventually(ok func() bool) bool {
	for end := time.Now().Add(patience); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// record collects what other goroutines report.
type record[T any] struct {
	mu  sync.Mutex
	all []T
}

func (r *record[T]) add(v T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, v)
}

// take removes the oldest, at most n.
func (r *record[T]) take(n int) (taken []T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n = min(n, len(r.all))
	taken, r.all = r.all[:n:n], r.all[n:]
	return taken
}

// next waits for the oldest. It returns the zero value if none comes.
func (r *record[T]) next() (v T) {
	var taken []T
	if eventually(func() bool { taken = r.take(1); return len(taken) > 0 }) {
		v = taken[0]
	}
	return v
}

func (r *record[T]) drain() []T { return r.take(1 << 30) }

// goroutines counts the goroutines of this package, its subpackages, the goredis adapter and go-redis. It ignores
// tests, servers, and the runtime's cleanup of a garbage-collected go-redis pool. A test that calls it cannot run
// in parallel.
func goroutines() (count int) {
	// Stack traces include file paths, so the first pattern matches this package as well as its subpackages.
	counted := []string{"internal/redis/transport/", "internal/redis/goredis.", "redis/go-redis/"}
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
