package transport

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// These tests cover servers that hide something, which testdata/eviction.txt cannot express.

// evict lets the server run out of memory for a moment. With keys, it evicts only those and the keys that expire, as an
// allkeys-* policy may.
func (s *subject) evict(keys []string) {
	if len(keys) > 0 {
		memory := s.server.Client().Info(s.t.Context(), "memory").Val()
		defer s.command("CONFIG", "SET", "maxmemory-policy", servercheck.InfoField(memory, "maxmemory_policy"))
		s.command("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	}
	for _, key := range keys {
		s.command("PEXPIRE", key, time.Hour.Milliseconds())
	}
	s.command("SET", "cached", "1", "PX", time.Hour.Milliseconds())
	s.command("CONFIG", "SET", "maxmemory", 1)
	s.command("CONFIG", "SET", "maxmemory", 100<<20)
}

// rewrite replaces a text in the arguments of all commands that the node sends.
func (s *subject) rewrite(old, new string) {
	s.program.AddHook(hook(func(cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			args := cmd.Args()
			for i, arg := range args {
				if text, ok := arg.(string); ok {
					args[i] = strings.ReplaceAll(text, old, new)
				}
			}
		}
		return nil
	}))
}

func TestClientReadsTheCounterWhereScriptsMayNot(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.do("CONFIG SET maxmemory 100000000")
		s.do("CONFIG SET maxmemory-policy volatile-lru")
		s.rewrite("'INFO'", "'FORBIDDEN'")
		s.of(s.program, "watching")
		s.do("acquire k mine -> granted")
		s.do("evict")
		s.do("acquire unseen mine -> granted") // This shows that the script cannot read the counter.
		time.Sleep(time.Second + time.Millisecond)
		s.do(`acquire k other -> unknown config permanent "node has evicted keys"`)

		s.of(s.program, "") // A new client reads the counter when it connects.
		s.do(`acquire k other -> unknown config permanent "node has evicted keys"`)
	})
}

func TestHiddenCounter(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.do("CONFIG SET maxmemory 100000000")
		s.do("CONFIG SET maxmemory-policy volatile-lru")
		s.rewrite("stats", "unknown")
		s.of(s.program, "guard")
		s.do(`check -> config "no evicted_keys" "set maxmemory-policy noeviction"`)
		s.of(s.program, "")
		s.do("acquire k mine -> granted")
		s.do(`warned -> error "volatile-lru"`)
	})
}

// A client of a Cluster cannot know the policy of each master, so the scripts read it.
func TestEvictionInACluster(t *testing.T) {
	t.Parallel()
	master := process(t, testnode.Args("--cluster-enabled", "yes"))
	master.do("CLUSTER ADDSLOTSRANGE 0 16383")
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{master.server.Addr()}})
	defer client.Close()
	s := master.another("").of(client, "")
	s.do("until acquire k mine -> granted")
	s.do("CONFIG SET maxmemory-policy allkeys-lru")
	s.do("evict")
	s.do(`acquire k other -> unknown config permanent "node has evicted keys"`)
	s.do("CONFIG SET maxmemory-policy noeviction")
	s.do("acquire k other -> granted")
}

// A proxy may lead to servers with different policies. The node must not connect again and again
// until two answers agree.
func TestPolicyThatNewConnectionsDoNotSee(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.do("CONFIG SET maxmemory 100000000")
		s.do("CONFIG SET maxmemory-policy volatile-lru")
		var connections atomic.Int32
		s.program.AddHook(hook(func(cmds []redis.Cmder) error {
			isNewConnection := slices.Contains(cmds[0].Args(), any("server"))
			if !isNewConnection {
				return nil
			}
			if connections.Add(1) > 20 {
				return nil // This ends a loop, in which simulated time would stand still.
			}
			for _, cmd := range cmds {
				if slices.Contains(cmd.Args(), any("memory")) {
					cmd.Args()[1] = "unknown"
				}
			}
			return nil
		}))
		s.of(s.program, "watching")
		s.do("acquire k mine -> granted")
		time.Sleep(3*time.Second + time.Millisecond)
		require.Equal(t, "connections: the first, and one each second", connections.Load(), 4)
	})
}
