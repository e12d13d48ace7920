package hooks

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A managed service keeps its address in a failover, but the connections in the application's pool still lead to the
// old master. The Locker must reach the new master anyway.
func TestWrappedClientLeavesADemotedMaster(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	redlocktest.RequireServer(t)
	t.Parallel()
	fleet := redlocktest.New(t, 2, redlocktest.Processes(), redlocktest.Proxied())
	old, successor := fleet.Node(0), fleet.Node(1)
	require.NoError(t, old.Replicate())
	var master atomic.Pointer[redlocktest.Node]
	master.Store(old)
	dialMaster := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, master.Load().Addr())
	}
	client := redis.NewClient(&redis.Options{Addr: old.Addr(), Dialer: dialMaster, PoolSize: 160})
	t.Cleanup(func() { _ = client.Close() })
	fillPool(t, client)
	locker := newLocker(t, wrapClients([]redis.UniversalClient{client}), redlock.WithBestEffort())
	lock, err := locker.Lock(t.Context(), "held", redlock.TTL(time.Minute), redlock.Wait(time.Minute))
	require.NoError(t, err)

	require.NoError(t, successor.Client().Set(t.Context(), "held", lock.Value(), time.Minute).Err())
	master.Store(successor)
	require.NoError(t, old.Demote())
	require.NoError(t, locker.Do(t.Context(), "next", doNothing, redlock.Wait(20*time.Second)))
	require.NoError(t, lock.Unlock(t.Context()))
}

func fillPool(t *testing.T, client *redis.Client) {
	for range client.Options().PoolSize {
		conn := client.Conn()
		defer conn.Close()
		require.NoError(t, conn.Ping(t.Context()).Err())
	}
}

// fakeReplicaHook is a hook that makes INFO describe a replica.
type fakeReplicaHook struct{ hook }

func (fakeReplicaHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			if info, ok := cmd.(*redis.Cmd); ok && cmd.Name() == "info" {
				text, _ := info.Text()
				info.SetVal(strings.Replace(text, "role:master", "role:slave", 1))
			}
		}
		return err
	}
}

// The application may keep reading from the replica for days, so the Locker must not constantly discard its
// connections.
func TestAddressThatStaysAReplicaCostsThePoolFewConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		var dials atomic.Int32
		clients := newClients(t, fleet, hook{dial: countingHook(&dials).dial})
		locker := newLocker(t, wrapClients(clients))
		synctest.Wait()
		clients[0].AddHook(fakeReplicaHook{})
		fleet.Node(0).Pause()
		_ = locker.Do(t.Context(), "job", doNothing, redlock.Wait(20*time.Second))
		fleet.Node(0).Resume()
		time.Sleep(3 * time.Minute)

		dials.Store(0)
		time.Sleep(time.Minute)
		if count := dials.Load(); count == 0 || count > 150 {
			t.Errorf("%d dials in a minute, want a few, since the address may yet lead to a master", count)
		}
	})
}
