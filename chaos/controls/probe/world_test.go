package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	nodes   = 5
	ttl     = 2 * time.Second        // and MaxTTL, in a bubble
	timeout = 100 * time.Millisecond // of a node
	name    = "lock"
)

type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

func init() { redis.SetLogger(quiet{}) }

// world is a fleet in a bubble, with clients whose ways to its nodes a schedule
// has in its hand. All but these ways is the real thing: go-redis, the scripts,
// and what executes them.
type world struct {
	ctx   context.Context
	real  bool // processes, and time that passes
	fleet *redlocktest.Fleet
	log   *history.Log
	store workload.Memory
	links []*link      // of all clients
	slept atomic.Int64 // see Suspended
	ends  []func()
}

// newWorld makes new nodes that vote at once.
func newWorld(t *testing.T, real bool) (*world, error) {
	opts := []redlocktest.Option{redlocktest.Piped()}
	if real {
		opts = []redlocktest.Option{redlocktest.Processes(), redlocktest.Proxied(), redlocktest.Faketime()}
	}
	w := &world{ctx: t.Context(), real: real, fleet: redlocktest.New(t, nodes, opts...), log: history.NewLog(nil)}
	operator, err := w.client(99, rules{})
	if err != nil {
		return w, err
	}
	for tries := 1; ; tries++ { // a busy machine may keep a real node from answering
		if err = operator.locker.Bootstrap(w.ctx); err == nil || !real || tries == 20 {
			return w, err
		}
	}
}

// ttl is that of all locks, and the MaxTTL of all nodes, unless a client has
// rules of its own; timeout is that of a node.
func (w *world) ttl() time.Duration {
	if w.real {
		return 5 * ttl
	}
	return ttl
}

func (w *world) timeout() time.Duration {
	if w.real {
		return 5 * timeout
	}
	return timeout
}

// header is that of the history.
func (w *world) header(s schedule) history.Header {
	plan := fault.Plan{Tier: "controls", Nodes: nodes, Clients: 4, Names: 1, TTL: w.ttl(), MaxTTL: w.ttl(), Drift: 0.01,
		Duration: time.Minute, Guard: true, Fencing: !s.unfenced}
	return history.Header{Plan: plan.String(), Lock: s.name, Leases: true, Tokens: !s.unfenced, Progress: s.progress, Cost: s.cost}
}

// close ends the clients. (In a bubble everything has to end.)
func (w *world) close() {
	for _, end := range w.ends {
		end()
	}
}

// rules are what a client may have other than the rest.
type rules struct {
	ttl       time.Duration // and the MaxTTL for nodes that have none; 0 for the usual
	least     time.Duration // quarantine; 0 for the usual TTL
	unguarded bool
	unfenced  bool
	tells     bool          // the nodes tell it when it waits; else it polls
	lag       time.Duration // for how long a master takes writes after its replica was promoted
	like      *client       // shares the Locker of another
	roads     *roads        // its addresses; nil for those of the fleet
}

// client is one process, that does what the schedule says and records it as
// those of a workload do.
type client struct {
	*workload.Client
	locker *redlock.Locker
	links  []*link
}

func (w *world) client(number int, r rules) (*client, error) {
	r.ttl, r.least = cmp.Or(r.ttl, w.ttl()), cmp.Or(r.least, w.ttl())
	c := &client{}
	if r.like != nil {
		c.locker, c.links = r.like.locker, r.like.links
	} else if err := c.open(w, r, number); err != nil {
		return nil, err
	}
	c.Client = &workload.Client{
		Number: number, TTL: r.ttl, Patience: w.ttl() / 8,
		Locker: workload.Redlock{Locker: c.locker}, Store: &w.store, Log: w.log,
	}
	return c, nil
}

func (c *client) open(w *world, r rules, number int) error {
	var list []node.Node
	for i, rc := range w.fleet.Clients() {
		if r.roads != nil {
			rc = r.roads.client(w, i)
		}
		l := &link{Node: w.node(rc, r), timeout: w.timeout(), slept: &w.slept}
		c.links, w.links = append(c.links, l), append(w.links, l)
		if r.tells {
			list = append(list, telling{l})
		} else {
			list = append(list, l)
		}
	}
	opts := []redlock.Option{redlock.WithTTL(r.ttl), redlock.WithMinQuarantine(r.least),
		redlock.WithNodeTimeout(w.timeout()), redlock.WithRetry(workload.Retry(uint64(number)))}
	if r.unguarded {
		opts = append(opts, redlock.WithoutRestartGuard())
	}
	if r.unfenced {
		opts = append(opts, redlock.WithoutFencing())
	}
	var err error
	if c.locker, err = redlock.NewNodes(list, opts...); err == nil {
		w.ends = append([]func(){func() { _ = c.locker.Close() }}, w.ends...) // before its nodes
	}
	return err
}

// node is how a client speaks to one of them.
func (w *world) node(rc redis.UniversalClient, r rules) node.Node {
	o := node.Options{Timeout: w.timeout(), Rules: node.Rules{
		Guard: !r.unguarded, MaxTTL: r.ttl, MinQuarantine: r.least, N: nodes, Fencing: !r.unfenced, Lag: r.lag,
	}}
	if r.roads != nil {
		o.Peers = r.roads.peers
	}
	n := node.New(rc, o)
	w.ends = append(w.ends, n.Close)
	return n
}

// clients makes several, numbered from 1.
func (w *world) clients(n int, r rules) ([]*client, error) {
	var list []*client
	for i := range n {
		c, err := w.client(i+1, r)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

// to calls f for the links to the nodes listed, from 1.
func (c *client) to(f func(*link), list ...int) {
	for _, n := range list {
		f(c.links[n-1])
	}
}

// hold is a lock of a client, nil where it got none.
type hold struct {
	c *client
	k workload.Held
	r history.Record
}

func (c *client) try(w *world, how workload.How) *hold { return c.tryName(w, name, how) }

func (c *client) tryName(w *world, name string, how workload.How) *hold {
	k, r := c.Acquire(w.ctx, name, how)
	if k == nil {
		return nil
	}
	return &hold{c, k, r}
}

// must is try where it cannot fail, or the schedule shows nothing.
func (c *client) must(w *world, how workload.How) (*hold, error) { return c.mustName(w, name, how) }

func (c *client) mustName(w *world, name string, how workload.How) (*hold, error) {
	if h := c.tryName(w, name, how); h != nil {
		return h, nil
	}
	records := w.log.Records()
	return nil, fmt.Errorf("client %d did not get %q: %s", c.Number, name, records[len(records)-1].Text)
}

// held makes two clients, of which the first holds.
func (w *world) held(how workload.How) (c []*client, first *hold, err error) {
	if c, err = w.clients(2, rules{}); err == nil {
		first, err = c[0].must(w, how)
	}
	return c, first, err
}

// after waits for the end of a lock whose holder does not let go of it.
func (c *client) after(w *world, first *hold) error {
	c.Patience = 2 * ttl
	second, err := c.must(w, workload.How{})
	second.unlock()
	first.unlock()
	return err
}

// bound is within which time a lock has to be had that nobody rightly holds.
var bound = stage.Bound(fault.Plan{TTL: ttl, MaxTTL: ttl})

// wants records whether the client gets the lock within the bound.
func (c *client) wants(w *world, how workload.How) {
	stage.Recover(w.ctx, c.Locker, name, how, bound, w.log)
}

// unlock ends a hold that is a moment long, or in a bubble it would have no
// length at all.
func (h *hold) unlock() {
	if h != nil {
		time.Sleep(timeout / 10)
		h.c.Free(h.k, h.r)
	}
}

// flush has a node (from 1) forget everything, as an empty restart does, but
// its connections stay.
func (w *world) flush(n int) error {
	return w.fleet.Node(n - 1).Client().FlushAll(w.ctx).Err()
}

var errPremise = errors.New("the schedule is not what it says")

func (w *world) within(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(w.ctx, d)
}
