package probe

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/internal/scene"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	nodes   = 5
	ttl     = 2 * time.Second // and MaxTTL, in a bubble
	timeout = ttl / 20        // of a node
	name    = "lock"
)

var (
	plain, fair  = workload.How{}, workload.How{Fair: true}
	lease, brief = workload.How{Lease: ttl}, workload.How{Lease: ttl / 2}
	shared       = workload.How{Mode: history.Shared}
)

func permit(of int) workload.How { return workload.How{Mode: history.Permit, Permits: of} }

// world is a fleet with clients whose links to its nodes a schedule has in its hand. All but
// these links is the real thing: go-redis, the scripts, and what executes them. Nodes count from 1.
type world struct {
	scene.Scene
	t      *testing.T
	fleet  *redlocktest.Fleet
	on     bool           // the control is: where it is an option, and no changed line, the schedule sees to that
	claims history.Header // Progress, if nothing is in the way of who wants a free name; Cost
	links  []*link        // of all clients
	slept  atomic.Int64   // see Suspended

	// Of the clients that are made from now on:
	node.Rules
	tells bool                                 // the nodes tell them when they wait; else they poll
	peers *node.Peers                          // who knows which address leads to which server
	dial  func(node int) redis.UniversalClient // from 0
}

func newWorld(t *testing.T, ttl time.Duration, opts ...redlocktest.Option) *world {
	w := &world{Scene: scene.Scene{Name: name, TTL: ttl, Patience: ttl / 8}, t: t, fleet: redlocktest.New(t, nodes, opts...)}
	w.Rules = node.Rules{Guard: true, MaxTTL: ttl, MinQuarantine: ttl, N: nodes, Fencing: true}
	return w
}

// play has the nodes vote at once, plays a schedule and judges it.
func (w *world) play(schedule func(*world), on bool) []check.Finding {
	w.on = on
	records, err := w.Play(w.t.Context(), func() {
		operator, _ := w.locker()
		w.Bootstrap(operator)
		// Bootstrap starts tokens a minute ahead. The schedules play on a fleet that is older
		// than that, where the clocks of clients decide them.
		w.epoch(floor, -time.Minute.Microseconds(), every...)
		schedule(w)
	})
	if err != nil {
		w.t.Errorf("%v\n%+v", err, records)
	}
	plan := fault.Plan{Tier: "controls", Nodes: nodes, Clients: 4, Names: 1, TTL: w.TTL, MaxTTL: w.TTL, Drift: 0.01,
		Duration: time.Minute, Guard: true, Fencing: w.Fencing}
	w.claims.Plan, w.claims.Leases, w.claims.Tokens = plan.String(), true, w.Fencing
	return check.Records(w.claims, records, check.Tally{}).Violations()
}

// client is one process.
type client struct {
	scene.Actor
	links
	locker *redlock.Locker
}

func (w *world) client() client {
	l, links := w.locker()
	return client{w.Actor(workload.Redlock{Locker: l}), links, l}
}

func (w *world) two() (a, b client)      { return w.client(), w.client() }
func (w *world) three() (a, b, c client) { return w.client(), w.client(), w.client() }

func (w *world) locker() (*redlock.Locker, links) {
	var list []node.Node
	for i, rc := range w.fleet.Clients() {
		if w.dial != nil {
			rc = w.dial(i)
		}
		l := &link{Node: w.node(rc), timeout: w.TTL / 20, slept: &w.slept}
		if w.links, list = append(w.links, l), append(list, l); w.tells {
			list[i] = telling{l}
		}
	}
	opts := []redlock.Option{redlock.WithTTL(w.MaxTTL), redlock.WithMinQuarantine(w.MinQuarantine),
		redlock.WithNodeTimeout(w.TTL / 20), redlock.WithRetry(workload.Retry(uint64(len(w.links)/nodes - 1)))}
	if !w.Guard {
		opts = append(opts, redlock.WithoutRestartGuard())
	}
	if !w.Fencing {
		opts = append(opts, redlock.WithoutFencing())
	}
	l, err := redlock.NewNodes(list, opts...)
	w.Check(err)
	w.Defer(func() { _ = l.Close() })
	return l, w.links[len(w.links)-nodes:]
}

// node is how a client speaks to one of them.
func (w *world) node(rc redis.UniversalClient) node.Node {
	n := node.New(rc, node.Options{Timeout: w.TTL / 20, Rules: w.Rules, Peers: w.peers})
	w.Defer(n.Close)
	return n
}

// onThree gets the lock on nodes 1 to 3.
func (c client) onThree(how workload.How) *scene.Hold {
	c.cut(4, 5)
	defer c.mend(4, 5)
	return c.Gets(how)
}

// taker is a workload.Locker that takes the lock in a way of its own.
type taker func(context.Context) (*redlock.Lock, error)

func (take taker) Lock(ctx context.Context, _ string, _ workload.How) (workload.Held, error) {
	return take(ctx)
}
func (taker) Refused(error) bool { return false }

// db looks into node n.
func (w *world) db(n int) redis.UniversalClient { return w.fleet.Node(n - 1).Client() }

// flush has nodes forget everything, as restart does, but their connections stay.
func (w *world) flush(list ...int) {
	for _, n := range list {
		w.Check(w.db(n).FlushAll(w.Ctx).Err())
	}
}

func (w *world) restart(list ...int) {
	for _, n := range list {
		w.Check(w.fleet.Node(n - 1).RestartEmpty())
	}
}

// The fields of an epoch.
const identity, admitted, floor = 0, 3, 5

// epoch adds to a field of the epoch of those nodes that have one. An identity is another after that.
func (w *world) epoch(field int, more int64, list ...int) {
	for _, n := range list {
		if fields := strings.Split(w.db(n).Get(w.Ctx, keyspace.Epoch).Val(), "|"); len(fields) > 1 {
			old, _ := strconv.ParseInt(fields[field], 10, 64)
			if fields[field] = fmt.Sprint(old + more); field == identity {
				fields[field] = strings.Repeat("a", 40)
			}
			w.Check(w.db(n).Set(w.Ctx, keyspace.Epoch, strings.Join(fields, "|"), 0).Err())
		}
	}
}

// leftovers records what is on the nodes for the name.
func (w *world) leftovers() {
	for key, on := range w.fleet.Keys(name) {
		w.Log.Add(history.Record{Kind: history.Leftover, Name: fmt.Sprintf("%s on %v", key, on), Call: w.Log.Now()})
	}
}

// loads ends all holds, records what the nodes had to do, and claims that it is not too much.
func (w *world) loads() {
	w.Finish()
	w.claims.Cost = true
	for n := range nodes {
		r := history.Record{Kind: history.Load, Nodes: []int{n + 1}, Return: w.Log.Now()}
		for i := n; i < len(w.links); i += nodes {
			r.Value += w.links[i].sent.Load()
		}
		w.Log.Add(r)
	}
}
