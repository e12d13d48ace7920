package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/history"
)

// Store is the resource that the locks protect. It holds one counter per lock name, initially 0. Each access carries
// the lock's fencing token, and a store that checks tokens rejects any token lower than the highest it has seen.
//
// Tokens apply to reads as well as writes. Otherwise, a previous holder could write after a newer holder has read,
// which would cause a lost update.
type Store interface {
	// Access performs the Read or Write that r describes, and fills in r.Value and r.Order.
	Access(ctx context.Context, r *history.Record) error
}

// ErrStale is returned when a store rejects an outdated fencing token. No data was read or written.
var ErrStale = errors.New("stale token")

// Memory is an in-process [Store].
type Memory struct {
	// Checks enables fencing token checks. A store with checks disabled serves as a negative control.
	Checks bool

	mu sync.Mutex
	// last holds the latest accepted access to each name.
	last map[string]history.Record
}

func (m *Memory) Access(_ context.Context, r *history.Record) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.last == nil {
		m.last = make(map[string]history.Record)
	}
	last := m.last[r.Name]
	if m.Checks && r.Token < last.Token {
		return ErrStale
	}
	r.Order = last.Order + 1
	if r.Kind != history.Write {
		r.Value = last.Value
	}
	m.last[r.Name] = *r
	return nil
}

// Redis is a [Store] for clients that run in separate processes. It uses a dedicated server that is not subject to
// faults. It checks tokens inside a script, as an SQL store would inside a transaction.
type Redis struct {
	Client redis.UniversalClient
	// Checks enables fencing token checks.
	Checks bool
}

// accessScript compares tokens as strings of equal length, because Lua's floating-point numbers cannot tell large
// adjacent tokens apart.
var accessScript = redis.NewScript(`
if ARGV[1] == '1' and ARGV[2] < (redis.call('HGET', KEYS[1], 'token') or '') then
  return {}
end
redis.call('HSET', KEYS[1], 'token', ARGV[2])
if ARGV[3] == 'write' then
  redis.call('HSET', KEYS[1], 'value', ARGV[4])
end
return {redis.call('HINCRBY', KEYS[1], 'value', 0), redis.call('HINCRBY', KEYS[1], 'order', 1)}
`)

func (s Redis) Access(ctx context.Context, r *history.Record) error {
	token := fmt.Sprintf("%020d", r.Token)
	reply, err := accessScript.Run(ctx, s.Client, []string{"store:" + r.Name}, s.Checks, token, string(r.Kind), r.Value).Int64Slice()
	if err != nil {
		return err
	}
	if len(reply) == 0 {
		return ErrStale
	}
	r.Value, r.Order = reply[0], reply[1]
	return nil
}
