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
	ttl     = 2 * time.Second // ttl is both the TTL and the MaxTTL of the schedules that run in a bubble.
	timeout = ttl / 20        // timeout is the node timeout.
	name    = "lock"
)

var (
	plain, fair  = workload.How{}, workload.How{Fair: true}
	lease, brief = workload.How{Lease: ttl}, workload.How{Lease: ttl / 2}
	shared       = workload.How{Mode: history.Shared}
)

func permit(of int) workload.How { return workload.How{Mode: history.Permit, Permits: of} }

// world is a fleet and its clients. A schedule controls the link between each client and each node. Everything
// else is real: go-redis, the Lua scripts and the server that runs them. Nodes are numbered from 1.
type world struct {
	scene.Scene
	t     *testing.T
	fleet *redlocktest.Fleet
	// controlActive is true if the schedule's control is active. A schedule reads controlActive if its
	// control is an option and not an edit.
	controlActive bool
	// promises selects what the checker verifies. A schedule sets Progress if nothing should delay a call
	// that wants a free name, and Cost to limit the number of requests.
	promises history.Header
	// links are the links of all clients, in the order of their creation.
	links []*link
	// foundInPlan holds the violations that playPlan has found.
	foundInPlan []check.Finding
	// suspended is how long the machine of all clients has been suspended, in nanoseconds.
	suspended atomic.Int64

	// The fields below configure the clients that are created after the field is set.

	node.Rules
	// subscribes is true if waiters receive messages from the nodes. Otherwise waiters only retry.
	subscribes bool
	// ttlLimit, if set, lets clients ask for a TTL above the MaxTTL of the nodes.
	ttlLimit time.Duration
	// peers records which address leads to which server.
	peers *node.Peers
	// dial, if set, returns the Redis client for a node. Its argument counts from 0.
	dial func(node int) redis.UniversalClient
	// distant, if set, takes the place of go-redis on the way to the last node.
	distant *distantServer
}

func newWorld(t *testing.T, ttl time.Duration, opts ...redlocktest.Option) *world {
	w := &world{Scene: scene.Scene{Name: name, TTL: ttl, Patience: ttl / 8}, t: t, fleet: redlocktest.New(t, nodes, opts...)}
	w.Rules = node.Rules{Guard: true, MaxTTL: ttl, MinQuarantine: ttl, N: nodes, Fencing: true}
	return w
}

// play bootstraps the fleet, plays a schedule, and returns the violations in the recorded history.
func (w *world) play(schedule func(*world), controlActive bool) []check.Finding {
	w.controlActive = controlActive
	records, err := w.Play(w.t.Context(), func() {
		operator, _ := w.locker()
		w.Bootstrap(operator)
		// Bootstrap sets the token floor a minute ahead of the clocks. Lowering the floor simulates an older
		// fleet, in which the clocks of the clients determine the tokens.
		w.shiftEpoch(floor, -time.Minute.Microseconds(), allNodes...)
		schedule(w)
	})
	if err != nil {
		w.t.Errorf("%v\n%+v", err, records)
	}
	plan := fault.Plan{Tier: "controls", Nodes: nodes, Clients: 4, Names: 1, TTL: w.TTL, MaxTTL: w.TTL, Drift: 0.01,
		Duration: time.Minute, Guard: true, Fencing: w.Fencing}
	w.promises.Plan = plan.String()
	w.promises.Leases = true
	w.promises.Tokens = w.Fencing
	return check.Records(w.promises, records, check.Tally{}).Violations()
}

// client stands for one process, with its own Locker and its own link to each node.
type client struct {
	scene.Actor
	links
	locker *redlock.Locker
}

func (w *world) client() client {
	l, links := w.locker()
	return client{Actor: w.Actor(workload.Redlock{Locker: l}), links: links, locker: l}
}

func (w *world) two() (a, b client)      { return w.client(), w.client() }
func (w *world) three() (a, b, c client) { return w.client(), w.client(), w.client() }

func (w *world) locker() (*redlock.Locker, links) {
	var list []node.Node
	for i, rc := range w.fleet.Clients() {
		if w.dial != nil {
			rc = w.dial(i)
		}
		l := &link{timeout: w.TTL / 20, suspended: &w.suspended}
		if w.distant != nil && i == nodes-1 {
			l.Node = w.distantNode()
		} else {
			l.Node = w.node(rc)
		}
		w.links = append(w.links, l)
		list = append(list, l)
		if w.subscribes {
			list[i] = subscribingLink{link: l}
		}
	}
	opts := []redlock.Option{redlock.WithTTL(w.MaxTTL), redlock.WithMinQuarantine(w.MinQuarantine),
		redlock.WithNodeTimeout(w.TTL / 20), redlock.WithRetry(workload.Retry(uint64(len(w.links)/nodes - 1)))}
	if w.ttlLimit > 0 {
		opts = append(opts, redlock.WithMaxTTL(w.ttlLimit))
	}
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

// node returns a new connection to the node behind rc, with the world's current rules.
func (w *world) node(rc redis.UniversalClient) node.Node {
	n := node.New(rc, node.Options{Timeout: w.TTL / 20, Rules: w.Rules, Peers: w.peers})
	w.Defer(n.Close)
	return n
}

// onThree acquires the lock on nodes 1 to 3 only.
func (c client) onThree(how workload.How) *scene.Hold {
	c.cut(4, 5)
	defer c.mend(4, 5)
	return c.Gets(how)
}

// lockFunc is a workload.Locker that acquires the lock by calling the function.
type lockFunc func(context.Context) (*redlock.Lock, error)

func (take lockFunc) Lock(ctx context.Context, _ string, _ workload.How) (workload.Held, error) {
	return take(ctx)
}
func (lockFunc) Refused(error) bool { return false }

// db returns a Redis client with direct access to node n.
func (w *world) db(n int) redis.UniversalClient { return w.fleet.Node(n - 1).Client() }

// flush deletes all data of the listed nodes. Unlike restart, flush keeps their connections open.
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

// These constants are the positions of fields in a stored epoch.
const identity, admitted, floor = 0, 3, 5

// shiftEpoch adds delta to a field of the epoch on each listed node that has an epoch. The identity is not a
// number, so that field is replaced by a different identity.
func (w *world) shiftEpoch(field int, delta int64, list ...int) {
	for _, n := range list {
		if fields := strings.Split(w.db(n).Get(w.Ctx, keyspace.Epoch).Val(), "|"); len(fields) > 1 {
			old, _ := strconv.ParseInt(fields[field], 10, 64)
			fields[field] = fmt.Sprint(old + delta)
			if field == identity {
				fields[field] = strings.Repeat("a", 40)
			}
			w.Check(w.db(n).Set(w.Ctx, keyspace.Epoch, strings.Join(fields, "|"), 0).Err())
		}
	}
}

// recordLeftovers records the keys that the nodes still have for the lock's name.
func (w *world) recordLeftovers() {
	for key, on := range w.fleet.Keys(name) {
		w.Log.Add(history.Record{Kind: history.Leftover, Name: fmt.Sprintf("%s on %v", key, on), Call: w.Log.Now()})
	}
}

// recordLoad unlocks all locks, records how many requests each node received, and has the checker judge that
// load.
func (w *world) recordLoad() {
	w.Finish()
	w.promises.Cost = true
	for n := range nodes {
		r := history.Record{Kind: history.Load, Nodes: []int{n + 1}, Return: w.Log.Now()}
		for i := n; i < len(w.links); i += nodes {
			r.Value += w.links[i].sent.Load()
		}
		w.Log.Add(r)
	}
}
