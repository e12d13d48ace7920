package sim

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// stack is the fleet of embedded nodes.
type stack struct {
	procs.Nodes
	w       *world
	sent    []int64 // scripts, by node
	backups [][]any // by node: what saveLua has returned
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
	s := &stack{Nodes: procs.Nodes{Fleet: fleet}, w: w, sent: make([]int64, fleet.Len()), backups: make([][]any, fleet.Len())}
	for i, n := range fleet.Nodes() {
		n.Delay(s.distance(i + 1))
		w.addrs = append(w.addrs, n.Addr())
	}
	w.share = 1 + int(w.plan.Seed%2)
	for number := 1; number <= fleet.Len(); number++ {
		if err := s.setEvictionPolicy(context.Background(), number); err != nil {
			fleet.Close()
			return nil, err
		}
	}
	return s, nil
}

// distance is how long a packet takes to a node when nothing is wrong: no two answer at the same time.
func (s *stack) distance(number int) time.Duration {
	ttl := min(s.w.plan.TTL, 10*time.Second) // The node timeout grows no further either.
	return time.Duration(number)*(ttl/1500) + time.Duration(7*number-6)*time.Microsecond
}

func (s *stack) roundTrip() time.Duration { return 2 * s.distance(s.w.plan.Nodes) }

func (s *stack) close() { s.Fleet.Close() }

// left lists the keys that hold locks, and all keys outside the namespace of the plan.
func (s *stack) left(ctx context.Context) ([]string, error) {
	admins := procs.Admins(s.Fleet)
	keys, err := admins.Left(ctx)
	if err != nil || s.w.plan.Namespace == "" {
		return keys, err
	}
	outside, err := admins.Outside(ctx, s.w.plan.Namespace)
	return append(keys, outside...), err
}

func (s *stack) scripts(context.Context) ([]int64, error) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	return slices.Clone(s.sent), nil
}

// Embedded nodes write no files, so scripts copy their data: strings and sorted sets, which
// is all that the library keeps. For each key: its name, type, end in ms or 0, and value.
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

func (s *stack) Begin(ctx context.Context, f fault.Fault, number int) (err error) {
	switch {
	case f.Kind == fault.Evict:
		return s.evict(ctx, number)
	case f.Kind == fault.Slow:
		f.By += s.distance(number)
	case f.Kind == fault.Restore:
		f.Kind = fault.KillEmpty
	case f.Kind == fault.Backup && fault.Has(s.w.plan, fault.Restore) && s.Fleet.Node(number-1).Running():
		var data []any
		data, err = s.Fleet.Node(number-1).Client().Eval(ctx, saveLua, nil).Slice()
		s.w.mu.Lock()
		s.backups[number-1] = data
		s.w.mu.Unlock()
	}
	return errors.Join(err, s.Nodes.Begin(ctx, f, number))
}

func (s *stack) End(ctx context.Context, f fault.Fault, number int) error {
	if err := s.heal(ctx, f, number); err != nil || !f.Kind.Forgets() {
		return err
	}
	// An embedded node restarts without its settings. They are back before any client arrives, since only the way of
	// a client to the node takes simulated time.
	return s.setEvictionPolicy(ctx, number)
}

func (s *stack) heal(ctx context.Context, f fault.Fault, number int) error {
	switch n := s.Fleet.Node(number - 1); f.Kind {
	case fault.Slow:
		n.Delay(s.distance(number))
		return nil
	case fault.Restore: // no client sees it empty: this takes no time, and their way to it does
		s.w.mu.Lock()
		data := s.backups[number-1]
		s.w.mu.Unlock()
		return errors.Join(n.RestartEmpty(), n.Client().Eval(ctx, restoreLua, nil, data...).Err())
	}
	return s.Nodes.End(ctx, f, number)
}

func (s *stack) connect(l *locker, opts []redlock.Option) (*redlock.Locker, func(), error) {
	var clients []redis.UniversalClient
	for i, n := range s.Fleet.Nodes() {
		o := n.Options()
		o.Username, o.Password = stage.Credentials(s.w.plan, l.p.number)
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			if err != nil {
				return node.NoConn{Err: err}, nil
			}
			return &pipe{Conn: c, s: s, p: l.p, node: i + 1, closed: make(chan struct{})}, nil
		}
		o.PoolSize = 4
		o.MaxRetries = -1
		o.ContextTimeoutEnabled = true
		// The buffers are small because a run makes hundreds of connections.
		o.ReadBufferSize = 4096
		o.WriteBufferSize = 4096
		o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
		client := redis.NewClient(o)
		if s.w.plan.Leases {
			client.AddHook(commandHook(l.ledger.noteCommand))
		}
		clients = append(clients, client)
	}
	s.w.mu.Lock()
	retry := workload.Retry(s.w.plan.Seed*1000 + uint64(len(s.w.lockers)+1))
	s.w.mu.Unlock()
	locker, err := redlock.New(clients, append(opts, redlock.WithRetry(retry))...)
	return locker, func() {
		for _, c := range clients {
			_ = c.Close()
		}
	}, err
}
