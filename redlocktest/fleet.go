package redlocktest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Fleet is a number of independent masters, embedded in this program or real
// redis-server processes. Both kinds are used and broken through the same
// methods.
type Fleet struct {
	nodes []*Node
	able  Abilities

	mu      sync.Mutex
	clients []*redis.Client
	closed  bool
}

// New starts n masters, embedded ones unless an option says otherwise, and
// closes them when the test ends. It ends the test with t.Fatal if they do not
// start.
func New(t testing.TB, n int, opts ...Option) *Fleet {
	t.Helper()
	f, err := Start(n, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	return f
}

// Start is New without a test: the caller closes the fleet. The error names
// every fault of the arguments at once, or carries the end of the log of the
// process that did not start; nothing is left running then.
func Start(n int, opts ...Option) (*Fleet, error) {
	cfg := &config{n: n, rates: map[int]float64{}}
	for _, o := range opts {
		o(cfg)
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	f := &Fleet{able: cfg.abilities()}
	build := (*Node).buildEmbedded
	if cfg.processes {
		build = (*Node).buildProcess
	}
	for i := range n {
		node, err := startNode(func(node *Node) error { return build(node, cfg, i) })
		if err != nil {
			f.Close()
			return nil, err
		}
		f.nodes = append(f.nodes, node)
	}
	return f, nil
}

// Abilities returns what the options of this fleet make possible.
func (f *Fleet) Abilities() Abilities { return f.able }

// Len returns the number of nodes, dead ones included.
func (f *Fleet) Len() int { return len(f.nodes) }

// Node returns node i, counted from 0.
func (f *Fleet) Node(i int) *Node { return f.nodes[i] }

// Nodes returns all nodes in order, in a slice of the caller's own.
func (f *Fleet) Nodes() []*Node { return append([]*Node(nil), f.nodes...) }

// URLs returns the URL of every node, in order. They lead nowhere when the
// fleet is Piped.
func (f *Fleet) URLs() []string {
	urls := make([]string, len(f.nodes))
	for i, n := range f.nodes {
		urls[i] = n.URL()
	}
	return urls
}

// Clients returns one new go-redis client per node, in order, with go-redis's
// default options (apart from the address, and the dialer of a piped fleet):
// what a user's program would have. They pass through Delay and Cut and are
// closed with the fleet; closing them earlier does no harm.
//
// Those defaults do not let a context's deadline end a call that waits for a
// reply (redis.Options.ContextTimeoutEnabled), and try four times: against a
// paused or cut node a call takes seconds. Node.Options helps to build others.
func (f *Fleet) Clients() []redis.UniversalClient {
	f.mu.Lock()
	defer f.mu.Unlock()
	clients := make([]redis.UniversalClient, len(f.nodes))
	for i, n := range f.nodes {
		c := redis.NewClient(n.Options())
		clients[i] = c
		if f.closed {
			_ = c.Close()
			continue
		}
		f.clients = append(f.clients, c)
	}
	return clients
}

// Keys returns the keys of database 0 that match the glob pattern, each with
// the indices of the nodes that hold it, so that "nothing of ours is left" is
// len(f.Keys("lock:*")) == 0. Nodes that are down are left out. A running node
// that does not answer within two seconds (a stopped process, say) appears as
// a key that begins with "!" and tells the error, so that it is never mistaken
// for an empty one.
func (f *Fleet) Keys(pattern string) map[string][]int {
	found := map[string][]int{}
	for i, n := range f.nodes {
		if !n.Running() {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		keys, err := n.admin.Keys(ctx, pattern).Result()
		cancel()
		if err != nil {
			keys = []string{fmt.Sprintf("!%s: %v", n.addr, err)}
		}
		for _, k := range keys {
			found[k] = append(found[k], i)
		}
	}
	return found
}

// Close closes the clients, ends every node, and removes temporary files. No
// goroutine of the fleet is left when it returns. A second call does nothing.
// In a synctest bubble it takes two seconds of the bubble's time.
func (f *Fleet) Close() {
	f.mu.Lock()
	clients := f.clients
	done := f.closed
	f.closed, f.clients = true, nil
	f.mu.Unlock()
	if done {
		return
	}
	for _, c := range clients {
		_ = c.Close()
	}
	for _, n := range f.nodes {
		n.close()
	}
	// After many refused dials a closed go-redis client still has a goroutine that sleeps
	// for up to a second, and a bubble panics over it. Sleeping there costs nothing.
	if inBubble() {
		time.Sleep(2 * time.Second)
	}
}

// inBubble reports whether this goroutine runs in a synctest bubble. Only its
// stack header tells ("goroutine 7 [running, synctest bubble 1]:"); should that
// text change, a test fails and users lose a clear error, no more.
func inBubble() bool {
	var buf [128]byte
	header, _, _ := bytes.Cut(buf[:runtime.Stack(buf[:], false)], []byte("\n"))
	return bytes.Contains(header, []byte("synctest"))
}

// HasServer reports whether Processes can work here: redis-server is on PATH
// and the system is a Unix.
func HasServer() bool {
	_, err := exec.LookPath(serverBinary)
	return err == nil && processesWork
}

// ServerVersion returns the first line of redis-server --version, "" without one.
func ServerVersion() string {
	out, err := exec.Command(serverBinary, "--version").Output()
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return strings.TrimSpace(line)
}

// HasFaketime reports whether Faketime and ClockRate can work here.
func HasFaketime() bool {
	_, err := preload()
	return err == nil && HasServer()
}

// RequireServer skips the test when there is no redis-server, saying what is
// left out. With REDLOCK_TEST_REQUIRE containing "redis" in the environment,
// as in CI, it fails the test instead: a run that skipped is not a run that
// passed.
func RequireServer(t testing.TB) {
	t.Helper()
	if !HasServer() {
		missing(t, "redis", "no redis-server on PATH: the part on real processes is left out"+
			" (install it with: apt install redis-server, brew install redis, ...)")
	}
}

// RequireFaketime is RequireServer for fleets with Faketime or ClockRate: it
// also wants libfaketime, and REDLOCK_TEST_REQUIRE calls it "faketime".
func RequireFaketime(t testing.TB) {
	t.Helper()
	RequireServer(t)
	if _, err := preload(); err != nil {
		missing(t, "faketime", err.Error()+"; the part on wrong clocks is left out")
	}
}

func missing(t testing.TB, name, msg string) {
	t.Helper()
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), name) {
		t.Fatal(msg + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(msg)
}
