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

// Fleet is a set of independent masters, which are either embedded in the current process or run as real redis-server
// processes. Both kinds share the same API for connecting and for injecting faults.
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
	// bootstrapped is the set of namespaces that Locker has bootstrapped.
	bootstrapped map[keyspace.Namespace]bool
}

func newFleet(abilities Abilities) *Fleet {
	return &Fleet{abilities: abilities, bootstrapping: make(chan struct{}, 1), bootstrapped: make(map[keyspace.Namespace]bool)}
}

// New starts n masters and closes them when the test finishes. The masters are embedded by default. New calls t.Fatal
// if they fail to start. If the REDLOCK_TEST_ONLY environment variable is set to "servers", New skips the test unless
// the Processes option is used.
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

// Start is like New, but for use outside a test. The caller must close the fleet. On failure, no servers are left
// running, and the error either lists all invalid arguments or includes the last log lines of the process that failed
// to start.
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

// Abilities reports which faults the fleet supports, based on its options.
func (f *Fleet) Abilities() Abilities { return f.abilities }

// Len returns the number of nodes, including nodes that are down.
func (f *Fleet) Len() int { return len(f.nodes) }

// Node returns the node at the zero-based index i.
func (f *Fleet) Node(i int) *Node { return f.nodes[i] }

// Nodes returns all nodes in order, in a new slice that the caller may modify.
func (f *Fleet) Nodes() []*Node { return append([]*Node(nil), f.nodes...) }

// URLs returns the URL of every node, in order. The URLs of a Piped fleet cannot be dialed.
func (f *Fleet) URLs() []string {
	urls := make([]string, len(f.nodes))
	for i, n := range f.nodes {
		urls[i] = n.URL()
	}
	return urls
}

// Clients returns a new go-redis client for each node, in order. As in a typical application, the clients use the
// go-redis defaults, except for the address and, in a Piped fleet, the dialer. They are affected by Delay and Cut. They
// are closed with the fleet, but can safely be closed earlier.
//
// By default, go-redis ignores context deadlines while waiting for a reply (see redis.Options.ContextTimeoutEnabled)
// and attempts each call four times, so a call to a paused or partitioned node takes several seconds. Use
// [Node.Options] to create clients with different settings.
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

// Keys returns the keys in database 0 that match the glob pattern, mapped to the indices of the nodes that store them.
// For example, len(f.Keys("lock:*")) == 0 checks that no locks remain.
//
// Nodes that are down are skipped. If a running node, such as a paused process, does not respond within two seconds,
// the result includes a key consisting of "!" followed by the error. This prevents an unresponsive node from being
// mistaken for an empty node.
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

// Close closes the clients, stops all nodes and removes temporary files. All of the fleet's goroutines have exited when
// it returns. Subsequent calls have no effect. In a synctest bubble, Close advances the fake clock by two seconds.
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
