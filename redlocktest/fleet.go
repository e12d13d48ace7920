package redlocktest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// Fleet is a number of independent masters, embedded in this program or real
// redis-server processes. Both kinds are used and broken through the same
// methods.
type Fleet struct {
	nodes     []*Node
	abilities Abilities

	// mu guards clients and closed.
	mu sync.Mutex
	// clients holds the clients that Clients has returned, so that Close can close them.
	clients []*redis.Client
	closed  bool

	// bootstrapping is a lock that guards bootstrapped. A wait for a mutex would stop the clock of a synctest bubble.
	bootstrapping chan struct{}
	// bootstrapped has the namespaces for which Locker has let the nodes vote.
	bootstrapped map[keyspace.Namespace]bool
}

func newFleet(abilities Abilities) *Fleet {
	return &Fleet{abilities: abilities, bootstrapping: make(chan struct{}, 1), bootstrapped: make(map[keyspace.Namespace]bool)}
}

// New starts n masters, embedded ones unless an option says otherwise, and
// closes them when the test ends. It ends the test with t.Fatal if they do not
// start. If the environment variable REDLOCK_TEST_ONLY is "servers", New skips
// the test unless it has the option Processes.
func New(t testing.TB, n int, opts ...Option) *Fleet {
	t.Helper()
	skipIfOnlyServersAreTested(t, opts)
	f, err := Start(n, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	return f
}

// Start is like New, for use without a test: the caller must close the fleet. The error lists all invalid
// arguments at once, or quotes the end of the log of the process that did not start. After an error nothing is
// left running.
func Start(n int, opts ...Option) (*Fleet, error) {
	cfg := newConfig(n, opts)
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if cfg.replicas != 0 || cfg.nodeTimeout != 0 {
		return nil, errors.New("redlocktest: ClusterReplicas and ClusterNodeTimeout apply only to NewCluster and StartCluster")
	}
	f := newFleet(cfg.abilities())
	configure := (*Node).configureEmbedded
	if cfg.processes {
		configure = (*Node).configureProcess
	}
	for i := range n {
		node, err := startNode(func(node *Node) error { return configure(node, cfg, i) })
		if err != nil {
			f.Close()
			return nil, err
		}
		f.nodes = append(f.nodes, node)
	}
	return f, nil
}

// Abilities returns what the options of this fleet make possible.
func (f *Fleet) Abilities() Abilities { return f.abilities }

// Len returns the number of nodes, dead ones included.
func (f *Fleet) Len() int { return len(f.nodes) }

// Node returns node i, counted from 0.
func (f *Fleet) Node(i int) *Node { return f.nodes[i] }

// Nodes returns all nodes in order, in a new slice that the caller may change.
func (f *Fleet) Nodes() []*Node { return append([]*Node(nil), f.nodes...) }

// URLs returns the URL of every node, in order. The URLs of a Piped fleet cannot be dialed.
func (f *Fleet) URLs() []string {
	urls := make([]string, len(f.nodes))
	for i, n := range f.nodes {
		urls[i] = n.URL()
	}
	return urls
}

// Clients returns one new go-redis client per node, in order. Like the clients of a typical program, they have
// go-redis's default options, apart from the address and the dialer of a piped fleet. They are subject to
// Delay and Cut. They are closed with the fleet, and closing them earlier does no harm.
//
// With the default options, a context's deadline does not end a call that waits for a reply
// (redis.Options.ContextTimeoutEnabled), and each call is tried four times. So a call to a paused or cut node
// takes seconds. Use [Node.Options] to build clients with other options.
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

// Keys returns the keys of database 0 that match the glob pattern, each with the indices of the nodes that
// hold the key. For example, len(f.Keys("lock:*")) == 0 checks that no lock is left. Nodes that are down are
// skipped. A running node that does not answer within two seconds, such as a paused process, appears as a key
// that consists of "!" and the error, so that the node is never mistaken for an empty one.
func (f *Fleet) Keys(pattern string) map[string][]int {
	nodesByKey := map[string][]int{}
	for i, n := range f.nodes {
		if !n.Running() {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		keys, err := n.adminClient.Keys(ctx, pattern).Result()
		cancel()
		if err != nil {
			keys = []string{fmt.Sprintf("!%s: %v", n.addr, err)}
		}
		for _, k := range keys {
			nodesByKey[k] = append(nodesByKey[k], i)
		}
	}
	return nodesByKey
}

// Close closes the clients, ends every node, and removes temporary files. No
// goroutine of the fleet is left when it returns. A second call does nothing.
// In a synctest bubble it takes two seconds of the bubble's time.
func (f *Fleet) Close() {
	f.mu.Lock()
	clients := f.clients
	alreadyClosed := f.closed
	f.closed = true
	f.clients = nil
	f.mu.Unlock()
	if alreadyClosed {
		return
	}
	for _, c := range clients {
		_ = c.Close()
	}
	for _, n := range f.nodes {
		n.close()
	}
	// After many refused dials, a closed go-redis client still has a goroutine that sleeps for up to a second, and
	// a bubble panics if it ends before that goroutine. Sleeping in a bubble takes no real time.
	if inBubble() {
		time.Sleep(2 * time.Second)
	}
}

// inBubble reports whether the calling goroutine runs in a synctest bubble. The only evidence is the header of
// its stack trace, such as "goroutine 7 [running, synctest bubble 1]:". If a Go release changes that text, a
// test of this package fails, and users merely lose a clear error message.
func inBubble() bool {
	var buf [128]byte
	header, _, _ := bytes.Cut(buf[:runtime.Stack(buf[:], false)], []byte("\n"))
	return bytes.Contains(header, []byte("synctest"))
}
