package acceptance_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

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
			count := t.Node(0).Client().InfoMap(t.ctx(), "stats").Item("Stats", "evicted_keys")
			return count != "0" && t.get(t.Node(0), "lock:a") == ""
		}
		for i := 0; !evicted(); i++ {
			t.do(t.Node(0), "SET", fmt.Sprint("cache:", i), strings.Repeat("x", 100_000), "EX", 3600)
		}
		t.fails(errOf(rival.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, "in quarantine", "evicts keys", "noeviction")
		t.fails(errOf(unguarded.Lock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, redlock.ErrConfig, "evicts keys", "noeviction")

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
