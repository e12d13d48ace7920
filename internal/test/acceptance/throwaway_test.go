package acceptance_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// requireThrowAwayGrantsImmediately checks that locks work right after BootstrapThrowAway on a server that has other
// data, already holds a lock, was just flushed, or is in quarantine.
func (t *fixture) requireThrowAwayGrantsImmediately(client redis.UniversalClient, opts ...redlock.Option) {
	require.NoError(t, client.Set(t.ctx(), "fixture", "data", time.Hour).Err())
	require.NoError(t, redlocktest.BootstrapThrowAway(t.ctx(), client, opts...))
	locker := t.mustOpen(redlock.NewUniversal(client, opts...))
	lock := t.mustTryAcquire(locker, "a", redlock.Lease(time.Hour))

	require.NoError(t, redlocktest.BootstrapThrowAway(t.ctx(), client, opts...))
	t.mustUnlock(lock)

	for _, quarantineBegins := range []bool{false, true} {
		require.NoError(t, flushMasters(t.ctx(), client))
		if quarantineBegins {
			t.requireErrorMatches(locker.Ready(t.ctx()), redlock.ErrNoQuorum)
		}
		require.NoError(t, redlocktest.BootstrapThrowAway(t.ctx(), client, opts...))
		next := t.mustLock(locker.TryLock(t.timeoutCtx(3*time.Second), "a"))
		t.assertTrue(next.Token() > lock.Token(), "token %d follows %d", next.Token(), lock.Token())
		t.mustUnlock(next)
	}
}

func flushMasters(ctx context.Context, client redis.UniversalClient) error {
	if cluster, ok := client.(*redis.ClusterClient); ok {
		return cluster.ForEachMaster(ctx, func(ctx context.Context, master *redis.Client) error {
			return master.FlushAll(ctx).Err()
		})
	}
	return client.FlushAll(ctx).Err()
}

// After BootstrapThrowAway, locks work immediately, even if the servers have other data, were flushed or are in
// quarantine.
func TestThrowAwayServer(t *testing.T) {
	t.Parallel()
	f := startServers(t, 1)
	f.requireThrowAwayGrantsImmediately(f.plainClientAt(f.Node(0).Addr()))
	f.requireThrowAwayGrantsImmediately(f.wrappedClientAt(f.Node(0).Addr()), redlock.WithNamespace("shop:"))
}

// After BootstrapThrowAway, locks work immediately, even if the servers have other data, were flushed or are in
// quarantine.
func TestThrowAwaySentinel(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	f, group := replicatedGroup(t)
	f.requireThrowAwayGrantsImmediately(f.closeOnCleanup(redis.NewFailoverClient(group.FailoverOptions())))
}

// After BootstrapThrowAway, locks work immediately, even if the servers have other data, were flushed or are in
// quarantine.
func TestThrowAwayCluster(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	takeServerSlot(t)
	(&fixture{T: t}).requireThrowAwayGrantsImmediately(redlocktest.NewCluster(t, 3).Client())
}

func TestThrowAwayNodes(t *testing.T) {
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.mustOpen(redlock.New(t.Clients(), redlock.WithMaxTTL(time.Minute)))
		require.NoError(t, redlocktest.BootstrapThrowAwayNodes(t.ctx(), locker))
		t.assertMaxTTLOnAllNodes(time.Minute)

		// A minority keeps voting, and a call is already waiting.
		t.runCommandOnAll(t.Nodes()[1:], "FLUSHALL")
		waited := make(chan error, 1)
		go func() { waited <- errOf(locker.Lock(t.timeoutCtx(3*time.Second), "a")) }()
		time.Sleep(time.Second)
		require.NoError(t, redlocktest.BootstrapThrowAwayNodes(t.ctx(), locker))
		require.NoError(t, <-waited)

		t.Node(0).Kill()
		t.requireErrorMatches(redlocktest.BootstrapThrowAwayNodes(t.ctx(), locker), redlock.ErrNoQuorum)
		t.Node(1).Kill()
		time.Sleep(10 * time.Second) // The circuit breakers open meanwhile.
		t.restartEmpty(t.Node(0))
		t.restartEmpty(t.Node(1))
		require.NoError(t, redlocktest.BootstrapThrowAwayNodes(t.ctx(), locker))
		t.mustTryAcquire(locker, "b")

		t.requireErrorMatches(redlocktest.BootstrapThrowAwayNodes(t.ctx(), nil), redlock.ErrConfig)
		t.requireErrorMatches(redlocktest.BootstrapThrowAway(t.ctx(), nil), redlock.ErrConfig)
	})
}
