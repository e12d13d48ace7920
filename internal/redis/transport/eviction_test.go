package transport

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// These tests cover servers that are nearly full or hide their eviction policy or counter, which
// testdata/eviction.txt cannot express.

// evict briefly lowers maxmemory to force evictions. If keys are given, only they and the keys with a TTL are evicted,
// which is one possible outcome of an allkeys-* policy.
func (f *nodeFixture) evict(keys []string) {
	if len(keys) > 0 {
		memory := f.server.Client().Info(f.t.Context(), "memory").Val()
		defer f.mustCommand("CONFIG", "SET", "maxmemory-policy", servercheck.InfoField(memory, "maxmemory_policy"))
		f.mustCommand("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	}
	for _, key := range keys {
		f.mustCommand("PEXPIRE", key, time.Hour.Milliseconds())
	}
	f.mustCommand("SET", "cached", "1", "PX", time.Hour.Milliseconds())
	f.mustCommand("CONFIG", "SET", "maxmemory", 1)
	f.mustCommand("CONFIG", "SET", "maxmemory", 100<<20)
}

// rewriteCommands adds a hook that replaces old with new in all command arguments. It affects nodes created afterwards.
func (f *nodeFixture) rewriteCommands(old, new string) {
	f.appClient.AddHook(pipelineHook(func(cmds []redis.Cmder) error {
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

// Scripts cannot call INFO here, so an eviction is detected only by the periodic check or by a handshake.
func TestClientReadsEvictionCounterIfScriptsCannot(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.run("CONFIG SET maxmemory 100000000")
		f.run("CONFIG SET maxmemory-policy volatile-lru")
		f.rewriteCommands("'INFO'", "'FORBIDDEN'")
		f.replaceNode(f.appClient, "watching")
		f.run("acquire k mine -> granted")
		f.run("evict")
		f.run("acquire unseen mine -> granted") // This shows that the script cannot read the counter.
		time.Sleep(time.Second + time.Millisecond)
		f.run(`acquire k other -> unknown config permanent "node has evicted keys"`)

		f.replaceNode(f.appClient, "") // A new client reads the counter when it connects.
		f.run(`acquire k other -> unknown config permanent "node has evicted keys"`)
	})
}

// A server that may evict but does not report evicted_keys is rejected with the restart guard. Without the guard it
// only causes a warning.
func TestServerWithoutEvictionCounter(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.run("CONFIG SET maxmemory 100000000")
		f.run("CONFIG SET maxmemory-policy volatile-lru")
		f.rewriteCommands("stats", "unknown")
		f.replaceNode(f.appClient, "guard")
		f.run(`check -> config "no evicted_keys" "set maxmemory-policy noeviction"`)
		f.replaceNode(f.appClient, "")
		f.run("acquire k mine -> granted")
		f.run(`warned -> error "volatile-lru"`)
	})
}

// A client of a Cluster cannot know the policy of each master, so the scripts read it.
// "evict" removes k. The restart guard is off, so the node votes as soon as the policy is noeviction.
func TestEvictionInACluster(t *testing.T) {
	t.Parallel()
	master := newRealFixture(t, testnode.Args("--cluster-enabled", "yes"))
	master.run("CLUSTER ADDSLOTSRANGE 0 16383")
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{master.server.Addr()}})
	defer client.Close()
	f := master.newNode("").replaceNode(client, "")
	f.run("until acquire k mine -> granted")
	f.run("CONFIG SET maxmemory-policy allkeys-lru")
	f.run("evict")
	f.run(`acquire k other -> unknown config permanent "node has evicted keys"`)
	f.run("CONFIG SET maxmemory-policy noeviction")
	f.run("acquire k other -> granted")
}

// A proxy may route to servers with different eviction policies. Here only the periodic check sees the policy, and
// handshakes do not. The node must reconnect once per check, and not in a loop until both agree.
func TestPolicyThatNewConnectionsDoNotSee(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.run("CONFIG SET maxmemory 100000000")
		f.run("CONFIG SET maxmemory-policy volatile-lru")
		var connections atomic.Int32
		f.appClient.AddHook(pipelineHook(func(cmds []redis.Cmder) error {
			isNewConnection := slices.Contains(cmds[0].Args(), any("server"))
			if !isNewConnection {
				return nil
			}
			if connections.Add(1) > 20 {
				return nil // Break a reconnect loop, which would keep simulated time from advancing.
			}
			for _, cmd := range cmds {
				if slices.Contains(cmd.Args(), any("memory")) {
					cmd.Args()[1] = "unknown"
				}
			}
			return nil
		}))
		f.replaceNode(f.appClient, "watching")
		f.run("acquire k mine -> granted")
		time.Sleep(3*time.Second + time.Millisecond)
		require.Equal(t, "connections: the first, and one each second", connections.Load(), 4)
	})
}

// A copy of placeholders must not cause an eviction, which would start another quarantine and another copy (R11). The
// server holds about 40 MB, so a tenth of its memory is over 4 MB. Embedded servers do not measure their memory.
func TestPlaceholdersAreCopiedOnlyIfTheyFit(t *testing.T) {
	t.Parallel()
	const short, few, many = 5, 500, 4000
	for name, c := range map[string]struct {
		policy       string
		listed, free int
		fits         bool
	}{
		"many, with a tenth free":                    {"volatile-lru", 2 * many, 6 << 20, true},
		"many, with less free":                       {"volatile-lru", many, 3 << 20, false},
		"few, with less free":                        {"volatile-lru", few, 3 << 20, true},
		"a short list, with room":                    {"allkeys-lru", short, 2 << 20, true},
		"a short list, without room for the scripts": {"allkeys-lru", short, 300 << 10, false},
		"few, on a full node":                        {"allkeys-lru", few, 200 << 10, false},
		"without evictions":                          {"noeviction", few, 200 << 10, true},
	} {
		t.Run(name, func(t *testing.T) {
			list := newPagedList(newRealFixture(t, testnode.Args("--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru")), true)
			list.run("copyplaceholder evicted mine ttl=1h -> granted")
			list.run("DEL evicted redlock:placeholdercopier -> 2")
			list.add(list.expiry, binaryKeys("k", c.listed)...)
			list.mustCommand("SETRANGE", "data", 40<<20-100, "x")
			used, err := strconv.Atoi(list.infoField("memory", "used_memory"))
			require.NoError(t, err)
			list.mustCommand("CONFIG", "SET", "maxmemory-policy", c.policy)
			list.mustCommand("CONFIG", "SET", "maxmemory", used+c.free)

			vote, keys := `unknown error "FULL"`, "0"
			if c.fits {
				vote, keys = "granted", "3"
			}
			list.run("copyplaceholder evicted mine ttl=1h -> " + vote)
			list.run("copyplaceholder unlisted mine ttl=1h -> " + vote)
			list.run("EXISTS evicted unlisted redlock:placeholdercopier -> " + keys)
		})
	}
}

// A node that fills up during a copy still ends its turn, so that the next copy need not wait for it.
func TestFullNodeEndsTheTurnOfACopy(t *testing.T) {
	t.Parallel()
	f := newPagedList(newRealFixture(t, testnode.Args("--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru")), true)
	f.mustCommand("SETRANGE", "data", 40<<20-100, "x")
	f.run("copyplaceholder k mine ttl=1h turn=1h -> granted")
	f.add(f.expiry, binaryKeys("k", 4000)...)
	used, err := strconv.Atoi(f.infoField("memory", "used_memory"))
	require.NoError(t, err)
	f.mustCommand("CONFIG", "SET", "maxmemory", used+600<<10)
	f.run("copyplaceholder k mine ttl=1h turn=0s -> granted")
	f.run("EXISTS redlock:placeholdercopier -> 0")
}
