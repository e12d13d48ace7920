package redlocktest

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// baseMemory is what an embedded node is taken to need without any keys, in bytes. A real
// server needs about as much.
const baseMemory = 512 << 10

// memory lets an embedded node evict keys, which miniredis never does. It does not measure
// anything. If CONFIG SET leaves the node with an eviction policy and a maxmemory below
// baseMemory, the node evicts every key that the policy allows, once, as a real server does
// with such a limit.
type memory struct {
	data *miniredis.Miniredis

	mu      sync.Mutex
	limit   int64
	policy  string
	evicted int
}

func newMemory(data *miniredis.Miniredis) *memory {
	return &memory{data: data, policy: "noeviction"}
}

// settings returns the lines for INFO memory.
func (m *memory) settings() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Sprintf("maxmemory:%d\r\nmaxmemory_policy:%s\r\n", m.limit, m.policy)
}

// stats returns the line for INFO stats.
func (m *memory) stats() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Sprintf("evicted_keys:%d\r\n", m.evicted)
}

// hook executes CONFIG SET for one of the two settings, and returns false for other commands.
func (m *memory) hook(c *server.Peer, cmd string, args []string) bool {
	if cmd != "CONFIG" || len(args) != 3 || !strings.EqualFold(args[0], "SET") {
		return false
	}
	m.mu.Lock()
	switch strings.ToLower(args[1]) {
	case "maxmemory-policy":
		m.policy = args[2]
	case "maxmemory":
		limit, err := strconv.ParseInt(args[2], 10, 64)
		if err != nil {
			m.mu.Unlock()
			c.WriteError("ERR an embedded node takes maxmemory as a number of bytes")
			return true
		}
		m.limit = limit
	default:
		m.mu.Unlock()
		return false
	}
	policy := m.policy
	full := m.limit > 0 && m.limit < baseMemory
	m.mu.Unlock()

	if full && policy != "noeviction" {
		m.evict(strings.HasPrefix(policy, "volatile-"))
	}
	c.WriteOK()
	return true
}

// evict deletes the keys of database 0. m.mu is not held meanwhile, since a script takes it
// under the lock of the data. Each key is counted before it goes, so that no script finds it
// missing while the counter has not moved.
func (m *memory) evict(volatileOnly bool) {
	for _, key := range m.data.Keys() {
		if volatileOnly && m.data.TTL(key) == 0 {
			continue
		}
		m.mu.Lock()
		m.evicted++
		m.mu.Unlock()
		m.data.Del(key)
	}
}
