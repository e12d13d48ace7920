package sim

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// stack is the fleet of the stack tier. Its embedded nodes run the real Lua scripts, and clients reach them with
// go-redis through pipes.
type stack struct {
	procs.Nodes
	world *world
	// scriptsSent counts the script calls, by node.
	scriptsSent []int64
	// backups holds the last result of saveLua, by node.
	backups [][]any
}

func newStack(w *world) (*stack, error) {
	opts := []redlocktest.Option{redlocktest.Piped(), redlocktest.Tapped()}
	if w.plan.Persist != "none" {
		opts = append(opts, redlocktest.Persist(redlocktest.Always))
	}
	fleet, err := redlocktest.Start(w.plan.Nodes, opts...)
	if err != nil {
		return nil, err
	}
	s := &stack{Nodes: procs.Nodes{Fleet: fleet}, world: w, scriptsSent: make([]int64, fleet.Len()), backups: make([][]any, fleet.Len())}
	for i, n := range fleet.Nodes() {
		n.Delay(stackLatency(s.world.plan, i+1))
		w.addrs = append(w.addrs, n.Addr())
	}
	w.clientsPerProcess = 1 + int(w.plan.Seed%2)
	for number := 1; number <= fleet.Len(); number++ {
		if err := s.setEvictionPolicy(context.Background(), number); err != nil {
			fleet.Close()
			return nil, err
		}
	}
	return s, nil
}

// stackLatency returns how long a packet takes to a healthy node. It differs by node, so that no two nodes answer at the
// same time.
func stackLatency(p fault.Plan, number int) time.Duration {
	// The latency stops growing with the TTL where the node timeout does.
	ttl := min(p.TTL, 10*time.Second)
	return time.Duration(number)*(ttl/1500) + time.Duration(7*number-6)*time.Microsecond
}

// stackRoundTrip returns the round-trip time to the slowest node.
func stackRoundTrip(p fault.Plan) time.Duration { return 2 * stackLatency(p, p.Nodes) }

func (s *stack) roundTrip() time.Duration { return stackRoundTrip(s.world.plan) }

func (s *stack) close() { s.Fleet.Close() }

// leftoverKeys lists the keys that hold locks, and all keys outside the namespace of the plan.
func (s *stack) leftoverKeys(ctx context.Context) ([]string, error) {
	admins := procs.Admins(s.Fleet)
	keys, err := admins.Left(ctx)
	if err != nil || s.world.plan.Namespace == "" {
		return keys, err
	}
	outside, err := admins.Outside(ctx, s.world.plan.Namespace)
	return append(keys, outside...), err
}

func (s *stack) scriptCounts(context.Context) ([]int64, error) {
	s.world.mu.Lock()
	defer s.world.mu.Unlock()
	return slices.Clone(s.scriptsSent), nil
}

// Embedded nodes write no files, so these scripts back up and restore their data. They handle strings and sorted sets,
// the only types that the library stores. A backup has each key's name, type, expiry time and value. The expiry time is
// in milliseconds, and 0 for a key that does not expire.
const (
	saveLua = `local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local all = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local kind, left = redis.call('TYPE', key).ok, redis.call('PTTL', key)
  local value = kind == 'string' and {redis.call('GET', key)} or redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
  all[#all + 1] = cjson.encode({key, kind, string.format('%.0f', left < 0 and 0 or now + left), value})
end
return all`
	restoreLua = `for _, text in ipairs(ARGV) do
  local key, kind, ends, value = unpack(cjson.decode(text))
  if kind == 'string' then
    redis.call('SET', key, value[1])
  end
  for i = 2, #value, 2 do
    redis.call('ZADD', key, value[i], value[i - 1])
  end
  if ends ~= '0' then
    redis.call('PEXPIREAT', key, ends)
  end
end
return 1`
)

// saveBackup saves the data of a running node, if the plan may restore it.
func (s *stack) saveBackup(ctx context.Context, _ fault.Fault, number int) error {
	n := s.Fleet.Node(number - 1)
	if !fault.Has(s.world.plan, fault.Restore) || !n.Running() {
		return nil
	}
	data, saveErr := n.Client().Eval(ctx, saveLua, nil).Slice()
	listKey := keyspace.Namespace(s.world.plan.Namespace).Qualify(keyspace.LongLocks)
	entries, listErr := n.Client().ZRange(ctx, listKey, 0, -1).Result()
	s.world.mu.Lock()
	defer s.world.mu.Unlock()
	s.backups[number-1] = data
	s.world.recordBackup(number, listedValues(entries))
	return errors.Join(saveErr, listErr)
}

// listedValues returns the values of the entries in a node's list of long locks. An entry consists of the length of the
// key, a colon, the key and the value.
func listedValues(entries []string) (values []string) {
	for _, entry := range entries {
		digits, keyAndValue, _ := strings.Cut(entry, ":")
		if keyLength, err := strconv.Atoi(digits); err == nil {
			values = append(values, keyAndValue[keyLength:])
		}
	}
	return values
}

// restoreBackup restarts a node from its last backup. No client sees the empty node, because the restore takes no
// simulated time, whereas a client's request does.
func (s *stack) restoreBackup(ctx context.Context, _ fault.Fault, number int) error {
	s.world.mu.Lock()
	data := s.backups[number-1]
	s.world.mu.Unlock()
	n := s.Fleet.Node(number - 1)
	return errors.Join(n.RestartEmpty(), n.Client().Eval(ctx, restoreLua, nil, data...).Err())
}

// restoreSettings configures an embedded node again, because it restarts without its settings. Like restoreBackup, it
// takes no simulated time.
func (s *stack) restoreSettings(ctx context.Context, _ fault.Fault, number int) error {
	return s.setEvictionPolicy(ctx, number)
}

func (s *stack) beginDelay(_ context.Context, f fault.Fault, number int) error {
	s.Fleet.Node(number - 1).Delay(stackLatency(s.world.plan, number) + f.By)
	return nil
}

func (s *stack) endDelay(_ context.Context, _ fault.Fault, number int) error {
	s.Fleet.Node(number - 1).Delay(stackLatency(s.world.plan, number))
	return nil
}

// ArmChecked injects from the table of the tier, which has more kinds than the table of procs.Nodes.
func (s *stack) ArmChecked(f fault.Fault, hit func(node int, err error)) (disarm func()) {
	return s.SetTrap(f, s.fleetInjectors().Begin, hit)
}

func (s *stack) connect(l *locker, opts []redlock.Option) (*redlock.Locker, func(), error) {
	var clients []redis.UniversalClient
	for i, n := range s.Fleet.Nodes() {
		o := n.Options()
		o.Username, o.Password = stage.Credentials(s.world.plan, l.process.number)
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			if err != nil {
				return node.NoConn{Err: err}, nil
			}
			return &pipe{Conn: c, stack: s, process: l.process, node: i + 1, closed: make(chan struct{})}, nil
		}
		o.PoolSize = 4
		o.MaxRetries = -1
		o.ContextTimeoutEnabled = true
		// The buffers are small because a run makes hundreds of connections.
		o.ReadBufferSize = 4096
		o.WriteBufferSize = 4096
		o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
		client := redis.NewClient(o)
		if s.world.plan.Leases {
			client.AddHook(commandHook(l.ledger.recordCommand))
		}
		clients = append(clients, client)
	}
	s.world.mu.Lock()
	retry := workload.Retry(s.world.plan.Seed*1000 + uint64(len(s.world.lockers)+1))
	s.world.mu.Unlock()
	locker, err := redlock.New(clients, append(opts, redlock.WithRetry(retry))...)
	return locker, func() {
		for _, c := range clients {
			_ = c.Close()
		}
	}, err
}
