package redlock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Locker takes locks on a majority of its nodes. It is safe for concurrent use. A program
// needs one Locker per set of nodes.
type Locker struct {
	cfg     config
	nodes   []node.Node
	own     []*node.Redis // the nodes that the Locker made
	clients []io.Closer   // the clients that Open made: to name go-redis here would compile much of it into each package that has a Locker
	closing chan struct{} // closed by Close
	clock   clock

	renewals      schedule
	ends          schedule
	subscriptions *subscriptions
	agents        *agents
	vacancies     vacancies
	gate          gate
	leave         func(*question) // of the gate, made once
	seen          atomic.Uint64   // the largest token that was proposed or seen
	jobs          sync.WaitGroup  // nodes that are catching up
	booting       sync.Mutex      // guards surveyed
	surveyed      *blankFleet     // see Bootstrap

	mu       sync.Mutex
	closed   bool
	held     map[*holding]struct{} // locks whose keys were not released yet
	losses   []*holding            // lost locks that handleLosses has to handle
	open     map[*claim]struct{}   // claims that may still have keys on the nodes
	catching map[int]chan struct{} // nodes that are catching up; each channel is closed when its node is done
	bars     sync.Map              // by node: what barred found last
}

// New makes a Locker from clients, each connected to one independent master. It accepts a
// redis.Client (with Sentinel, TLS, hooks …), and a ClusterClient if WithoutRestartGuard and
// WithoutFencing are given. It refuses a Ring and a MultiDBClient (ErrConfig), which move
// names to another server by themselves. An AutoPipeliner, or a struct of yours around a
// client, counts as the client in it: see [node.Unwrap].
//
// The clients stay the caller's: the Locker does not change them, and Close leaves them
// open. The Locker does not use their pools. It makes its own connection to each node,
// with the client's options, and a second one to listen on while a Lock waits. Close the
// Locker before its clients.
//
// New asks every node for its identity. It fails if a node is listed twice
// (ErrDuplicateNode), if other clients of a node list another number of nodes, or if the
// TTL is above the MaxTTL of the fleet (ErrConfig). A node that does not answer is no error:
// it counts in N, and takes part when it is back. The same goes for a node that cannot vote,
// such as a replica or one with an allkeys-* eviction policy: the event NodeDown says why. Only
// if no majority is left without such nodes, New fails (ErrConfig). A silent node delays New by
// at most two node timeouts, a slow one that answers each step in time by at most eight.
//
// If a node is due to vote again after a quarantine, New lets it catch up before it returns,
// which takes a few round trips and at most eight node timeouts more. So programs that live for
// one lock bring a restarted node back too.
func New(clients []redis.UniversalClient, opts ...Option) (*Locker, error) {
	cfg, faults := newConfig(opts)
	if len(clients) == 0 {
		faults = append(faults, errors.New("no nodes: give at least one client (five are usual, or three)"))
	}
	faults = append(faults, cfg.checkNames(len(clients))...)
	for i, client := range clients {
		err := cfg.checkClient(client)
		if err != nil {
			faults = append(faults, fmt.Errorf("node %d: %w", i+1, err))
		}
	}
	if err := configError(faults); err != nil {
		return nil, err
	}
	return own(cfg, len(clients), func(i int, o node.Options) (*node.Redis, node.Node) {
		r := node.New(clients[i], o)
		return r, r
	})
}

// NewClients is New for a client library other than go-redis: see [node.Client]. Close
// also closes these Clients.
func NewClients(clients []node.Client, opts ...Option) (*Locker, error) {
	cfg, faults := newConfig(opts)
	if len(clients) == 0 {
		faults = append(faults, errors.New("no nodes: give at least one client (five are usual, or three)"))
	}
	faults = append(faults, cfg.checkNames(len(clients))...)
	for i, client := range clients {
		if isNil(client) {
			faults = append(faults, fmt.Errorf("node %d: the client is nil", i+1))
		}
	}
	if err := configError(faults); err != nil {
		return nil, err
	}
	return own(cfg, len(clients), func(i int, o node.Options) (*node.Redis, node.Node) {
		if m, ok := clients[i].(nodeMaker); ok {
			return m.NewNode(o)
		}
		r := node.NewClient(clients[i], o)
		return r, r
	})
}

// nodeMaker is a Client that makes its node itself, and may put something before it. The
// simulation of the chaos suite does so, to order what happens at one moment.
type nodeMaker interface {
	NewNode(node.Options) (own *node.Redis, used node.Node)
}

// own makes the n nodes of a Locker, and asks each for its identity.
func own(cfg config, n int, make func(i int, o node.Options) (own *node.Redis, used node.Node)) (*Locker, error) {
	l := newLocker(cfg)
	peers := node.NewPeers()
	for i := range n {
		r, used := make(i, node.Options{
			Name:     cfg.nodeName(i),
			Number:   i + 1,
			Timeout:  cfg.nodeTimeout,
			Rules:    node.Rules{Guard: cfg.guard, MaxTTL: cfg.maxTTL, MinQuarantine: cfg.minQuarantine, N: n, Fencing: cfg.fencing},
			Peers:    peers,
			Notify:   l.nodeChanged,
			Behind:   func() { l.catchUp(i) },
			MayEvict: l.nodeMayEvict,
		})
		l.own = append(l.own, r)
		l.nodes = append(l.nodes, used)
	}
	l.start()
	if err := l.check(); err != nil {
		l.Close()
		return nil, err
	}
	l.rejoin()
	return l, nil
}

// NewNodes makes a Locker from nodes that do not use go-redis, or from simulated ones.
// They stay the caller's. They must limit the time of their requests themselves.
func NewNodes(nodes []node.Node, opts ...Option) (*Locker, error) {
	cfg, faults := newConfig(opts)
	if len(nodes) == 0 {
		faults = append(faults, errors.New("no nodes: give at least one"))
	}
	if cfg.names != nil {
		faults = append(faults, errors.New("WithNodeNames is for New and Open: these nodes have names of their own"))
	}
	for i, n := range nodes {
		if isNil(n) {
			faults = append(faults, fmt.Errorf("node %d is nil", i+1))
		}
	}
	if err := configError(faults); err != nil {
		return nil, err
	}
	for i, n := range nodes {
		for _, other := range nodes[:i] {
			if reflect.ValueOf(n).Comparable() && n == other {
				return nil, detail(ErrDuplicateNode, &NodeError{n.Addr(), errors.New("is listed twice")})
			}
		}
	}
	cfg.limit = cfg.maxTTL // such nodes may grant any TTL
	l := newLocker(cfg)
	l.nodes = append([]node.Node(nil), nodes...)
	l.gate.timeout = max(cfg.nodeTimeout, min(cfg.ttl/4, longestTimeout)) // theirs is not known
	l.start()
	return l, nil
}

// isNil also finds a nil pointer in an interface.
func isNil(v any) bool {
	r := reflect.ValueOf(v)
	return !r.IsValid() || (r.Kind() == reflect.Pointer && r.IsNil())
}

func newLocker(cfg config) *Locker {
	return &Locker{
		cfg:       cfg,
		clock:     clock{suspended: suspended},
		closing:   make(chan struct{}),
		held:      make(map[*holding]struct{}),
		open:      make(map[*claim]struct{}),
		catching:  make(map[int]chan struct{}),
		vacancies: vacancies{fresh: cfg.nodeTimeout},
		gate:      gate{timeout: cfg.nodeTimeout, room: firstRoom},
	}
}

// start is called when the Locker has its nodes.
func (l *Locker) start() {
	l.clock.start(l.nodes[0])
	l.renewals = schedule{l: l, wake: (*holding).renew, epoch: l.clock.now()}
	l.ends = schedule{l: l, wake: func(h *holding, _ int) { h.expire() }}
	l.subscriptions = newSubscriptions(l)
	l.agents = newAgents(l)
	l.leave = l.gate.leave
	l.eachNode(NodeAdded)
}

// check asks every node for its identity. It reports only what cannot become right by
// itself. A server that cannot vote is a reason to stop only if too few others are left: it
// is left out until it is mended, as in a program that runs already.
func (l *Locker) check() error {
	errs := make([]error, len(l.own))
	var wg sync.WaitGroup
	for i, n := range l.own {
		wg.Go(func() { errs[i] = n.Check(context.Background()) })
	}
	wg.Wait()
	var wrong []error
	kind, listed := ErrConfig, false
	for i, err := range errs {
		if errors.Is(err, ErrDuplicateNode) {
			kind = ErrDuplicateNode
		}
		if errors.Is(err, ErrDuplicateNode) || errors.Is(err, node.ErrReplica) || errors.Is(err, ErrConfig) {
			wrong = append(wrong, &NodeError{l.own[i].Addr(), err})
		}
		listed = listed || errors.Is(err, ErrDuplicateNode) || errors.Is(err, node.ErrClientConfig)
	}
	if !listed && len(l.own)-len(wrong) >= quorum.Majority(len(l.own)) {
		return l.checkTTL(context.Background(), l.cfg.ttl)
	}
	return detail(kind, wrong...)
}

func (l *Locker) nodeChanged(addr string, err error) {
	kind := NodeUp
	switch {
	case errors.Is(err, node.ErrQuarantine):
		kind = NodeQuarantined
	case err != nil:
		kind = NodeDown
	}
	l.emit(context.Background(), Event{Kind: kind, Node: addr, Err: err})
}

func (l *Locker) nodeMayEvict(addr string, err error) {
	l.emit(context.Background(), Event{Kind: NodeMayEvict, Node: addr, Err: err})
}

// eachNode emits an event of this kind for every node.
func (l *Locker) eachNode(kind EventKind) {
	for _, n := range l.nodes {
		l.emit(context.Background(), Event{Kind: kind, Node: n.Addr()})
	}
}

func (l *Locker) key(name string) string { return l.cfg.prefix + name }

// drift is the part of a TTL that does not count as valid.
func (l *Locker) drift(ttl time.Duration) time.Duration { return quorum.Drift(ttl, l.cfg.drift) }

// Close ends every Lock that still waits (ErrClosed), releases all held locks, and stops
// the Locker's goroutines. It waits for that for at most two node timeouts. Keys that
// could not be released by then expire with their TTL. Close also closes the clients of
// Open and NewClients; those of New stay open. A second call does nothing.
func (l *Locker) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	close(l.closing)
	held := slices.Collect(maps.Keys(l.held))
	open := slices.Collect(maps.Keys(l.open))
	l.mu.Unlock()

	for _, h := range held {
		if !h.finish(closed) {
			h.releaseKeys() // the lock was lost before: release its keys now
		}
	}
	l.renewals.stop()
	l.ends.stop()
	l.agents.close()
	// An undecided round is abandoned by the goroutine that waits for it.
	bound, cancel := context.WithTimeout(context.Background(), l.cfg.nodeTimeout)
	defer cancel()
	var flushed sync.WaitGroup
	for _, n := range l.own {
		flushed.Go(func() { n.Flush(bound) }) // there will be no other chance
	}
	for _, c := range open {
		select {
		case <-c.undone:
		case <-bound.Done():
		}
	}
	l.subscriptions.close(bound)
	flushed.Wait()
	var wg sync.WaitGroup
	for _, n := range l.own {
		wg.Go(n.Close)
	}
	wg.Wait()
	l.jobs.Wait()
	l.eachNode(NodeRemoved)
	var errs []error
	for _, c := range l.clients {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
