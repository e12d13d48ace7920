package acceptance_test

import (
	"context"
	"errors"
	"net"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// A server that is listed twice would vote twice, so it is rejected even under another host name or database.
func TestListedTwice(tt *testing.T) {
	tt.Parallel()
	t := startNodesInRealTime(tt, 2)
	urls, clients, addr := t.URLs(), t.Clients(), t.Node(1).Addr()
	for _, duplicate := range []redis.UniversalClient{clients[1], t.Clients()[1]} {
		t.requireErrorMatches(errOf(redlock.New(append(clients, duplicate), withLongNodeTimeout)),
			redlock.ErrDuplicateNode, addr)
	}
	for _, duplicate := range []string{addr, strings.Replace(addr, "127.0.0.1", "localhost", 1), addr + "/1"} {
		t.requireErrorMatches(errOf(redlock.Open(append(urls, "redis://"+duplicate), withLongNodeTimeout)),
			redlock.ErrDuplicateNode, addr, strings.TrimSuffix(duplicate, "/1"))
	}
}

// A duplicate that was down at startup is detected when it comes up, and gets only one vote.
func TestDuplicateFoundLater(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		duplicated, alias := t.Node(0), t.Node(0).Options()
		alias.Addr = "127.0.0.1:99" // The Dialer still connects to node 0.
		duplicated.Kill()
		locker := t.lockerFromClients(append(t.Clients()[:2], t.closeOnCleanup(redis.NewClient(alias))), time.Second)
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
		t.restart(duplicated)
		// One vote from the duplicate and one from node 1 make a quorum.
		t.mustUnlock(t.mustAcquire(locker, "lock:a"))
		t.Node(1).Kill()
		var err error
		require.Eventually(t, hangTimeout, "the duplicate is found", func() bool {
			_, err = locker.TryLock(t.ctx(), "lock:a")
			return !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrDuplicateNode)
		})
		t.requireErrorMatches(err, redlock.ErrNoQuorum, redlock.ErrDuplicateNode, duplicated.Addr(), alias.Addr)
	})
}

// Errors, states and events name their node, even behind Sentinel, where go-redis has no address for it.
func TestNodeNames(tt *testing.T) {
	tt.Parallel()
	// Failover clients sleep while holding a mutex, which would stop the clock of a bubble.
	t := startNodesInRealTime(tt, 3)
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	failoverOptions := redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}, Dialer: refuse, MaxRetries: -1}
	clients := []redis.UniversalClient{
		t.closeOnCleanup(redis.NewFailoverClient(&failoverOptions)), t.closeOnCleanup(redis.NewFailoverClient(&failoverOptions)),
		t.closeOnCleanup(redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuse, DialerRetries: 1})),
	}
	for list, opt := range map[string]redlock.Option{
		"sentinel#1 sentinel#2 127.0.0.1:1": nil, "paris oslo rome": redlock.WithNodeNames("paris", "oslo", "rome"),
	} {
		var recorder eventRecorder
		locker := t.lockerFromClients(clients, minuteTTL, redlock.WithNodeTimeout(50*time.Millisecond),
			recorder.observer(), opt)
		state, err := locker.Inspect(t.ctx(), "lock:a") // Inspect waits for every node.
		t.requireErrorMatches(err, redlock.ErrNoQuorum)
		t.assertFailedNodes(err, strings.Fields(list)...)
		t.assertTrue(slices.Equal(recorder.nodeNames(redlock.NodeAdded), failedNodes(err)),
			"nodes in events: %v", recorder.nodeNames(redlock.NodeAdded))
		for i, name := range strings.Fields(list) {
			t.assertTrue(state.Nodes[i].Node == name, "%s is %s in the state", name, state.Nodes[i].Node)
		}
	}
	for wantError, names := range map[string][]string{
		"1 node names for 3 nodes": {"a"}, "node 2: name is empty": {"a", "", "c"}, `node 3: duplicate node name "a"`: {"a", "b", "a"},
	} {
		t.requireErrorMatches(errOf(redlock.New(clients, redlock.WithNodeNames(names...))), redlock.ErrConfig, wantError)
		t.requireErrorMatches(errOf(redlock.Open(t.URLs(), redlock.WithNodeNames(names...))), redlock.ErrConfig, wantError)
	}
}

// The caller's clients stay usable while a Locker uses them and after it is closed, even with a pool of one connection.
func TestCallerKeepsOwnershipOfItsClients(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		clients := t.clientsWith(func(o *redis.Options) { o.PoolSize = 1 })
		for range 2 {
			locker := t.mustBootstrap(t.lockerFromClients(clients, minuteTTL))
			lock := t.mustAcquireOnAllNodes(locker, "lock:a")
			for _, c := range clients {
				t.assertTrue(c.Get(t.ctx(), "lock:a").Val() == lock.Value(), "%v does not find the value", c)
			}
			t.mustUnlock(lock)
			require.NoError(t, locker.Close())
			t.waitForNoLockKeys()
		}
	})
}

// A closed Locker leaves no goroutines or connections behind, even if nodes have failed. The test counts all goroutines
// in the process, so it is not parallel.
func TestNothingRunsAfterClose(tt *testing.T) {
	t := startNodesInRealTime(tt, 5)
	time.Sleep(50 * time.Millisecond) // Let the goroutines of earlier tests exit.
	before := runtime.NumGoroutine()
	for _, faults := range []bool{false, true} {
		locker := t.mustBootstrap(t.lockerFromURLs(t.URLs(), minuteTTL, withShortNodeTimeout))
		held := t.mustAcquire(locker, "lock:held")
		context.AfterFunc(held.Context(), func() { _ = held.Unlock(context.Background()) })
		if faults {
			t.Node(0).Pause()
			t.Node(1).Kill()
		}
		for i := range 10 {
			ctx := t.timeoutCtx(time.Duration(i) * time.Millisecond)
			_, _ = locker.Lock(ctx, "lock:held")
			_, _ = locker.TryLock(ctx, "lock:other")
		}
		require.NoError(t, locker.Close())
	}
	t.Node(0).Resume()
	t.restart(t.Node(1))
	require.Eventually(t, hangTimeout, "no goroutine is left", func() bool { return runtime.NumGoroutine() <= before })
}
