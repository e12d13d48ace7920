package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/history"
)

// Store is what the lock protects: a number per name, 0 at first. Each access carries the
// token of the lock under which it is made; a store that checks them refuses one below the
// largest it has seen, for reads too: a read under an old token followed by a write under
// it, between which a newer holder has read, would lose an update.
type Store interface {
	// Access does what a record of a Read or a Write says, and enters its Value and Order.
	Access(ctx context.Context, r *history.Record) error
}

// ErrStale is how a store refuses. Nothing was read or written.
var ErrStale = errors.New("stale token")

// Memory is a Store in this process.
type Memory struct {
	Checks bool // tokens; a store that does not is a negative control

	mu   sync.Mutex
	last map[string]history.Record // access, by name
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
	if r.Order = last.Order + 1; r.Kind != history.Write {
		r.Value = last.Value
	}
	m.last[r.Name] = *r
	return nil
}

// Redis is a Store on a server of its own, which no fault hits: for clients that are
// processes. It checks tokens inside a script, as an SQL store would inside a transaction.
type Redis struct {
	Client redis.UniversalClient
	Checks bool // tokens
}

// Tokens are compared as strings of one length: as floating point numbers two next to each other would be one.
var access = redis.NewScript(`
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
	said, err := access.Run(ctx, s.Client, []string{"store:" + r.Name}, s.Checks, token, string(r.Kind), r.Value).Int64Slice()
	if err != nil {
		return err
	}
	if len(said) == 0 {
		return ErrStale
	}
	r.Value, r.Order = said[0], said[1]
	return nil
}
