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

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A rented server comes with a volatile policy. It serves locks until other data fills it. Then it
// has lost a held lock, and grants that to nobody else. When the filling stops, it votes again.
func TestCacheThatFillsUp(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		const ttl = 3 * time.Second
		var events witness
		holder := t.locker(ttl, events.watch())
		rival := t.locker(ttl)
		unguarded := t.locker(ttl, redlock.WithoutRestartGuard())
		if warnings := events.of(redlock.NodeMayEvict); len(warnings) != 1 || !strings.Contains(warnings[0].Err.Error(), "volatile-ttl") {
			t.Fatalf("want one warning that names the policy, got %v", warnings)
		}
		first := t.try(holder, "lock:a", redlock.Lease(ttl))

		evicted := func() bool {
			count := t.Node(0).Client().(*redis.Client).InfoMap(t.ctx(), "stats").Item("Stats", "evicted_keys")
			return count != "0" && t.get(t.Node(0), "lock:a") == ""
		}
		for i := 0; !evicted(); i++ {
			t.do(t.Node(0), "SET", fmt.Sprint("cache:", i), strings.Repeat("x", 100_000), "EX", 3600)
		}
		t.fails(errOf(rival.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, "in quarantine", "node has evicted keys", "noeviction")
		t.fails(errOf(unguarded.Lock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, redlock.ErrConfig, "node has evicted keys", "noeviction")

		t.do(t.Node(0), "CONFIG", "SET", "maxmemory", "100mb")
		second, err := rival.Lock(t.ctx(), "lock:a")
		t.ok(err)
		if first.Err() == nil {
			t.Error("two holders")
		}
		if second.Token() <= first.Token() {
			t.Errorf("token %d follows %d", second.Token(), first.Token())
		}
	}, redlocktest.Args("--maxmemory", "8mb", "--maxmemory-policy", "volatile-ttl"))
}

// A cache that may evict any key serves locks too. When it has lost the library's records with a held lock, it is not
// taken for a new server.
func TestCacheThatEvictsTheRecords(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		const ttl = 2 * time.Second
		cache := t.Node(0)
		holder := t.locker(ttl)
		first := t.try(holder, "lock:a", redlock.Lease(ttl))

		for i := 0; len(t.Keys("*lock:*")) > 0; i++ { // The pattern matches the records too.
			t.do(cache, "SET", fmt.Sprint("cache:", i), strings.Repeat("x", 100_000))
		}
		t.do(cache, "CONFIG", "SET", "maxmemory", "100mb")
		rival := t.locker(ttl, redlock.WithKeyPrefix("lock:"))
		t.fails(rival.Bootstrap(t.ctx()), redlock.ErrConfig, "only new, empty nodes")

		second := t.lock(rival, "a")
		t.check(first.Err() != nil, "two holders")
		t.check(second.Token() > first.Token(), "token %d follows %d", second.Token(), first.Token())
	}, redlocktest.Args("--maxmemory", "4mb", "--maxmemory-policy", "allkeys-random"))
}

// evictSome lets a node with an allkeys-* policy evict its locks, and each other key by chance. A server picks no
// particular keys, so they get an expiry, and the policy is a volatile one for that moment.
func (t *bed) evictSome(n *server, random *rand.Rand) {
	t.do(n, "SET", "cached", "1", "EX", 3600)
	for _, key := range slices.Sorted(maps.Keys(t.Keys("redlock:*"))) {
		if random.IntN(2) == 0 {
			t.do(n, "EXPIRE", key, 3600)
		}
	}
	t.do(n, "CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	t.do(n, "CONFIG", "SET", "maxmemory", 1)
	t.setAllKeysPolicy(n)
}

func (t *bed) setAllKeysPolicy(n *server) {
	t.do(n, "CONFIG", "SET", "maxmemory", 100<<20)
	t.do(n, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
}

// Whichever records go, an eviction is as safe as a flush: for a long lock on one node after the other, and for other
// locks on all nodes at once.
func TestEvictionOfAnyRecords(t *testing.T) {
	t.Parallel()
	const ttl = 2 * time.Second
	seeds := uint64(1)
	if nightly {
		seeds = 40
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inBubble(t, func(t *bed) {
				random := rand.New(rand.NewPCG(seed, 0))
				each(t.Nodes(), t.setAllKeysPolicy)
				holder := t.locker(ttl)
				rival := t.locker(ttl)
				t.try(holder, "lock:long", redlock.Lease(time.Hour))
				for _, n := range t.Nodes() {
					t.evictSome(n, random)
					t.allVote(rival, "lock:other")
				}
				t.check(len(t.on("lock:long")) == t.Len(), "the long lock is only on %v", t.on("lock:long"))

				first := t.lock(holder, "lock:a", redlock.Lease(ttl))
				for _, n := range t.Nodes() {
					t.evictSome(n, random)
				}
				second := t.lock(rival, "lock:a")
				t.check(first.Err() != nil, "two holders")
				t.check(second.Token() > first.Token(), "token %d follows %d", second.Token(), first.Token())
			})
		})
	}
}
