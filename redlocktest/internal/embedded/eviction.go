package embedded

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// emptyServerBytes is the memory that an embedded server is assumed to use without any keys. A real server
// uses about as much.
const emptyServerBytes = 512 << 10

// evictor makes an embedded server evict keys, which miniredis never does. It does not measure memory. If
// CONFIG SET leaves the server with an eviction policy and a maxmemory below emptyServerBytes, the evictor
// deletes every key that the policy allows, once, as a real server does with such a limit.
type evictor struct {
	store *miniredis.Miniredis

	// mu guards maxMemory, policy and evictedKeys.
	mu sync.Mutex
	// maxMemory is the setting maxmemory in bytes, or 0 for no limit.
	maxMemory int64
	// policy is the setting maxmemory-policy.
	policy string
	// evictedKeys counts the keys that have been evicted since the server started.
	evictedKeys int
}

func newEvictor(store *miniredis.Miniredis) *evictor {
	return &evictor{store: store, policy: "noeviction"}
}

// infoMemoryLines returns the lines about eviction in the memory section of INFO.
func (e *evictor) infoMemoryLines() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return fmt.Sprintf("maxmemory:%d\r\nmaxmemory_policy:%s\r\n", e.maxMemory, e.policy)
}

// infoStatsLines returns the lines about eviction in the stats section of INFO.
func (e *evictor) infoStatsLines() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return fmt.Sprintf("evicted_keys:%d\r\n", e.evictedKeys)
}

// handleCommand executes CONFIG SET for maxmemory and maxmemory-policy, and returns false for any other
// command.
func (e *evictor) handleCommand(client *server.Peer, cmd string, args []string) bool {
	if cmd != "CONFIG" || len(args) != 3 || !strings.EqualFold(args[0], "SET") {
		return false
	}
	e.mu.Lock()
	switch strings.ToLower(args[1]) {
	case "maxmemory-policy":
		e.policy = args[2]
	case "maxmemory":
		maxMemory, err := strconv.ParseInt(args[2], 10, 64)
		if err != nil {
			e.mu.Unlock()
			client.WriteError("ERR maxmemory must be a number of bytes on an embedded node")
			return true
		}
		e.maxMemory = maxMemory
	default:
		e.mu.Unlock()
		return false
	}
	policy := e.policy
	overLimit := e.maxMemory > 0 && e.maxMemory < emptyServerBytes
	e.mu.Unlock()

	if overLimit && policy != "noeviction" {
		e.evict(strings.HasPrefix(policy, "volatile-"))
	}
	client.WriteOK()
	return true
}

// evict deletes the keys of database 0, or with volatileOnly those that have a TTL. It does not hold e.mu
// while it uses the store, because a script that calls INFO takes e.mu under the lock of the store. Each key
// is counted before it is deleted, so that no script can find a key missing and the counter unchanged.
func (e *evictor) evict(volatileOnly bool) {
	for _, key := range e.store.Keys() {
		if volatileOnly && e.store.TTL(key) == 0 {
			continue
		}
		e.mu.Lock()
		e.evictedKeys++
		e.mu.Unlock()
		e.store.Del(key)
	}
}
