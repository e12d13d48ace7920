package acceptance_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Managed services default to a volatile eviction policy. Such a server grants locks until other data fills it and it
// evicts a held lock. It must not grant that lock to another client, and votes again after the evictions stop.
func TestCacheThatFillsUp(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		const ttl = 3 * time.Second
		var events eventRecorder
		holder := t.newLocker(ttl, events.observer())
		contender := t.newLocker(ttl)
		unguarded := t.newLocker(ttl, redlock.WithoutRestartGuard())
		if warnings := events.ofKind(redlock.NodeMayEvict); len(warnings) != 1 || !strings.Contains(warnings[0].Err.Error(), "volatile-ttl") {
			t.Fatalf("want one warning that names the policy, got %v", warnings)
		}
		first := t.mustTryAcquire(holder, "lock:a", redlock.Lease(ttl))

		evicted := func() bool {
			count := t.Node(0).Client().(*redis.Client).InfoMap(t.ctx(), "stats").Item("Stats", "evicted_keys")
			return count != "0" && t.mustGet(t.Node(0), "lock:a") == ""
		}
		for i := 0; !evicted(); i++ {
			t.runCommand(t.Node(0), "SET", fmt.Sprint("cache:", i), strings.Repeat("x", 100_000), "EX", 3600)
		}
		t.requireErrorMatches(errOf(contender.TryLock(t.ctx(), "lock:a")),
			redlock.ErrNoQuorum, "in quarantine", "node has evicted keys", "noeviction")
		t.requireErrorMatches(errOf(unguarded.Lock(t.ctx(), "lock:a")),
			redlock.ErrNoQuorum, redlock.ErrConfig, "node has evicted keys", "noeviction")

		t.runCommand(t.Node(0), "CONFIG", "SET", "maxmemory", "100mb")
		second, err := contender.Lock(t.ctx(), "lock:a")
		require.NoError(t, err)
		if first.Err() == nil {
			t.Error("two holders")
		}
		if second.Token() <= first.Token() {
			t.Errorf("token %d follows %d", second.Token(), first.Token())
		}
	}, redlocktest.Args("--maxmemory", "8mb", "--maxmemory-policy", "volatile-ttl"))
}

// A server with an allkeys policy grants locks too. If it evicts the library's records along with a held lock, it must
// not be mistaken for a new server.
func TestCacheThatEvictsTheRecords(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		const ttl = 2 * time.Second
		cache := t.Node(0)
		holder := t.newLocker(ttl)
		first := t.mustTryAcquire(holder, "lock:a", redlock.Lease(ttl))

		for i := 0; len(t.Keys("*lock:*")) > 0; i++ { // The pattern matches the records too.
			t.runCommand(cache, "SET", fmt.Sprint("cache:", i), strings.Repeat("x", 100_000))
		}
		t.runCommand(cache, "CONFIG", "SET", "maxmemory", "100mb")
		contender := t.newLocker(ttl, redlock.WithKeyPrefix("lock:"))
		t.requireErrorMatches(contender.Bootstrap(t.ctx()), redlock.ErrConfig, "only new, empty nodes")

		second := t.mustAcquire(contender, "a")
		t.assertTrue(first.Err() != nil, "two holders")
		t.assertTrue(second.Token() > first.Token(), "token %d follows %d", second.Token(), first.Token())
	}, redlocktest.Args("--maxmemory", "4mb", "--maxmemory-policy", "allkeys-random"))
}

// evictLocksAndRandomRecords simulates an allkeys policy that evicts all locks and a random subset of the library's
// records. A server cannot be told which keys to evict, so the chosen keys get an expiry and the policy is briefly a
// volatile one.
func (t *fixture) evictLocksAndRandomRecords(n *server, random *rand.Rand) {
	t.runCommand(n, "SET", "cached", "1", "EX", 3600)
	for _, key := range slices.Sorted(maps.Keys(t.Keys("redlock:*"))) {
		if random.IntN(2) == 0 {
			t.runCommand(n, "EXPIRE", key, 3600)
		}
	}
	t.runCommand(n, "CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	t.runCommand(n, "CONFIG", "SET", "maxmemory", 1)
	t.setAllKeysPolicy(n)
}

func (t *fixture) setAllKeysPolicy(n *server) {
	t.runCommand(n, "CONFIG", "SET", "maxmemory", 100<<20)
	t.runCommand(n, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
}

// Whichever records are evicted, an eviction is as safe as a flush. A long lock survives evictions on one node at a
// time, and an ordinary lock stays exclusive after simultaneous evictions on all nodes.
func TestEvictionOfAnyRecords(t *testing.T) {
	t.Parallel()
	const ttl = 2 * time.Second
	seeds := uint64(1)
	if longTestsEnabled {
		seeds = 40
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runOnFiveSimulatedNodes(t, func(t *fixture) {
				random := rand.New(rand.NewPCG(seed, 0))
				forEach(t.Nodes(), t.setAllKeysPolicy)
				holder := t.newLocker(ttl)
				contender := t.newLocker(ttl)
				t.mustTryAcquire(holder, "lock:long", redlock.Lease(time.Hour))
				for _, n := range t.Nodes() {
					t.evictLocksAndRandomRecords(n, random)
					t.waitForAllNodesToGrant(contender, "lock:other")
				}
				t.assertTrue(len(t.nodesWithKey("lock:long")) == t.Len(),
					"the long lock is only on %v", t.nodesWithKey("lock:long"))

				first := t.mustAcquire(holder, "lock:a", redlock.Lease(ttl))
				for _, n := range t.Nodes() {
					t.evictLocksAndRandomRecords(n, random)
				}
				second := t.mustAcquire(contender, "lock:a")
				t.assertTrue(first.Err() != nil, "two holders")
				t.assertTrue(second.Token() > first.Token(), "token %d follows %d", second.Token(), first.Token())
			})
		})
	}
}
