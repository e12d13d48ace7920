package probe

import (
	"context"
	"errors"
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
	"github.com/quorumlock/redlock/chaos/internal/scenario"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/redis/transport"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	nodeCount   = 5
	ttl         = 2 * time.Second // ttl is both the TTL and the MaxTTL of the schedules that run in a bubble.
	nodeTimeout = ttl / 20
	lockName    = "lock"
)

var (
	plain        = workload.How{}
	fair         = workload.How{Fair: true}
	lease        = workload.How{Lease: ttl}
	halfTTLLease = workload.How{Lease: ttl / 2}
	shared       = workload.How{Mode: history.Shared}
)

func permitOutOf(total int) workload.How { return workload.How{Mode: history.Permit, Permits: total} }

// fixture is a fleet and its clients. A schedule controls the link between each client and each node. Everything
// else is real: go-redis, the Lua scripts and the server that runs them. Nodes are numbered from 1.
type fixture struct {
	scenario.Scenario
	t     *testing.T
	fleet *redlocktest.Fleet
	// controlActive is true if the schedule's control is active. A schedule reads controlActive if its
	// control is an option and not an edit.
	controlActive bool
	// checks selects what the checkers verify. A schedule sets Progress if nothing should delay a call for a free lock,
	// and Cost to limit the number of requests.
	checks history.Header
	// links are the links of all clients, in the order of their creation.
	links []*link
	// planViolations holds the violations that runPlan or runOnCluster has found.
	planViolations []check.Finding
	// suspended is how long the machine of all clients has been suspended, in nanoseconds.
	suspended atomic.Int64

	// The fields below configure the clients that are created after the field is set.

	protocol.Rules
	// subscribes is true if waiters receive messages from the nodes. Otherwise waiters only retry.
	subscribes bool
	// dial, if set, returns the Redis client for a node. Its argument counts from 0.
	dial func(node int) redis.UniversalClient
	// distant, if set, takes the place of go-redis on the way to the last node.
	distant *distantServer
}

func newFixture(t *testing.T, ttl time.Duration, opts ...redlocktest.Option) *fixture {
	f := &fixture{Scenario: scenario.Scenario{Name: lockName, TTL: ttl, LockTimeout: ttl / 8}, t: t, fleet: redlocktest.New(t, nodeCount, opts...)}
	f.Rules = protocol.Rules{Guard: true, MaxTTL: ttl, MinQuarantine: ttl, N: nodeCount, Fencing: true}
	return f
}

// run bootstraps the fleet, runs a schedule, and returns the violations in the recorded history.
func (f *fixture) run(schedule func(*fixture), controlActive bool) []check.Finding {
	f.controlActive = controlActive
	records, err := f.Run(f.t.Context(), func() {
		operator, _ := f.newLocker()
		f.Bootstrap(operator)
		f.RequireNoError(operator.Close()) // It would start quarantines and catch-ups that a schedule does not expect.
		// Bootstrap sets the token floor a minute ahead of the clocks. Lowering the floor simulates an older
		// fleet, in which the clocks of the clients determine the tokens.
		f.shiftEpoch(epochTokenFloor, -time.Minute.Microseconds(), allNodes...)
		for _, n := range allNodes {
			// The periodic check stores the lowered floor here again.
			f.RequireNoError(f.db(n).ZRem(f.Ctx, keyspace.Counters, keyspace.FloorMember).Err())
		}
		schedule(f)
	})
	if err != nil {
		f.t.Errorf("%v\n%+v", err, records)
	}
	plan := fault.Plan{Tier: "controls", Nodes: nodeCount, Clients: 4, Names: 1, TTL: f.TTL, MaxTTL: f.TTL, Drift: 0.01,
		Duration: time.Minute, Guard: true, Fencing: f.Fencing}
	f.checks.Plan = plan.String()
	f.checks.Leases = true
	f.checks.Tokens = f.Fencing
	return check.Records(f.checks, records, check.Tally{}).Violations()
}

// client stands for one process, with its own Locker and its own link to each node.
type client struct {
	scenario.Actor
	links
	locker *redlock.Locker
}

func (f *fixture) newClient() client {
	l, links := f.newLocker()
	return client{Actor: f.NewActor(workload.Redlock{Locker: l}), links: links, locker: l}
}

func (f *fixture) newTwoClients() (a, b client) { return f.newClient(), f.newClient() }
func (f *fixture) newThreeClients() (a, b, c client) {
	return f.newClient(), f.newClient(), f.newClient()
}

func (f *fixture) newLocker() (*redlock.Locker, links) {
	var clients []node.Client
	for i, rc := range f.fleet.Clients() {
		if f.dial != nil {
			rc = f.dial(i)
		}
		l := &link{timeout: f.TTL / 20, subscribes: f.subscribes}
		f.links = append(f.links, l)
		clients = append(clients, fakenode.Client(func(options nodeapi.Options) nodeapi.Node {
			options.Lag = f.Lag
			// A Locker raises its MaxTTL to the minimum quarantine, up to 10 s. With the short times of the schedules, that
			// would hide bugs that appear when the minimum quarantine is above the MaxTTL.
			options.MaxTTL = f.MaxTTL
			if f.distant != nil && i == nodeCount-1 {
				options.StallTimeout = ttl / 2
				l.Node = transport.NewRouter(f.distant, options)
			} else {
				l.Node = redisnode.New(rc, options)
			}
			return fakenode.Intercept(l.Node, l, options)
		}))
	}
	opts := []redlock.Option{redlock.WithTTL(f.MaxTTL), redlock.WithMinQuarantine(f.MinQuarantine),
		redlock.WithNodeTimeout(f.TTL / 20), redlock.WithRetry(workload.Retry(uint64(len(f.links)/nodeCount - 1))),
		settings.WithSuspensions[redlock.Option](func(time.Time) time.Duration { return time.Duration(f.suspended.Load()) })}
	if !f.Guard {
		opts = append(opts, redlock.WithoutRestartGuard())
	}
	if !f.Fencing {
		opts = append(opts, redlock.WithoutFencing())
	}
	l, err := redlock.NewClients(clients, opts...)
	f.RequireNoError(err)
	f.Defer(func() { _ = l.Close() })
	return l, f.links[len(f.links)-nodeCount:]
}

// newNode returns a node with the fixture's current rules, to which a schedule can switch a link as Sentinel would.
func (f *fixture) newNode(rc redis.UniversalClient) nodeapi.Node {
	n := redisnode.New(rc, nodeapi.Options{Timeout: f.TTL / 20, Rules: f.Rules})
	f.Defer(n.Close)
	return n
}

// mustLockOnFirstThreeNodes acquires the lock on nodes 1 to 3 only.
func (c client) mustLockOnFirstThreeNodes(how workload.How) *scenario.Hold {
	c.partition(4, 5)
	defer c.heal(4, 5)
	return c.MustLock(how)
}

// lockFunc is a workload.Locker that acquires the lock by calling the function.
type lockFunc func(context.Context) (*redlock.Lock, error)

func (acquire lockFunc) Lock(ctx context.Context, _ string, _ workload.How) (workload.Held, error) {
	return acquire(ctx)
}
func (lockFunc) Refused(error) bool { return false }

// db returns a Redis client with direct access to node n.
func (f *fixture) db(n int) redis.UniversalClient { return f.fleet.Node(n - 1).Client() }

// flush deletes all data of the listed nodes. Unlike restartEmpty, flush keeps their connections open.
func (f *fixture) flush(list ...int) {
	for _, n := range list {
		f.RequireNoError(f.db(n).FlushAll(f.Ctx).Err())
	}
}

func (f *fixture) restartEmpty(list ...int) {
	for _, n := range list {
		f.RequireNoError(f.fleet.Node(n - 1).RestartEmpty())
	}
}

// These constants are the positions of fields in the epoch, the record that the restart guard stores on each node.
const (
	epochIdentity        = 0
	epochQuarantineStart = 3
	epochTokenFloor      = 5
)

// simulateRestartWithData makes the listed nodes look restarted, by changing the server identity in their epochs.
func (f *fixture) simulateRestartWithData(list ...int) { f.shiftEpoch(epochIdentity, 0, list...) }

// shiftEpoch adds delta to a field of the epoch on each listed node that has an epoch. The identity is not a
// number, so that field is replaced by a different identity.
func (f *fixture) shiftEpoch(field int, delta int64, list ...int) {
	for _, n := range list {
		if fields := strings.Split(f.db(n).Get(f.Ctx, keyspace.Epoch).Val(), "|"); len(fields) > 1 {
			old, _ := strconv.ParseInt(fields[field], 10, 64)
			fields[field] = fmt.Sprint(old + delta)
			if field == epochIdentity {
				fields[field] = strings.Repeat("a", 40)
			}
			f.RequireNoError(f.db(n).Set(f.Ctx, keyspace.Epoch, strings.Join(fields, "|"), 0).Err())
		}
	}
}

// recordLeftovers records the keys that the nodes still have for the lock's name.
func (f *fixture) recordLeftovers() {
	for key, on := range f.fleet.Keys(lockName) {
		f.Log.Add(history.Record{Kind: history.Leftover, Name: fmt.Sprintf("%s on %v", key, on), Call: f.Log.Now()})
	}
}

// recordLoad releases all locks, records how many requests each node received, and enables the server load check.
func (f *fixture) recordLoad() {
	f.UnlockAllAndWait()
	f.checks.Cost = true
	for n := range nodeCount {
		r := history.Record{Kind: history.Load, Nodes: []int{n + 1}, Return: f.Log.Now()}
		for i := n; i < len(f.links); i += nodeCount {
			r.Value += f.links[i].sent.Load()
		}
		f.Log.Add(r)
	}
}

// waitForAnotherLock makes a client subscribe to the nodes' messages and read their clocks. Its calls are not recorded.
func (f *fixture) waitForAnotherLock(c client) {
	lock, err := c.locker.Lock(f.Ctx, "other")
	f.RequireNoError(err)
	_, err = c.locker.Lock(f.Ctx, "other", redlock.Wait(nodeTimeout))
	f.Require(errors.Is(err, redlock.ErrHeld), "the second call waits in vain")
	f.RequireNoError(lock.Unlock(f.Ctx))
}
