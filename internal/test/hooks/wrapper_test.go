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

// A service keeps its address in a failover, and the old master keeps the connections of the program's pool.
func TestStructAroundAClientLeavesADemotedMaster(t *testing.T) {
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
	locker := newLocker(t, wrapped([]redis.UniversalClient{client}), redlock.WithBestEffort())
	lock, err := locker.Lock(t.Context(), "held", redlock.TTL(time.Minute), redlock.Wait(time.Minute))
	require.NoError(t, err)

	require.NoError(t, successor.Client().Set(t.Context(), "held", lock.Value(), time.Minute).Err())
	master.Store(successor)
	require.NoError(t, old.Demote())
	require.NoError(t, locker.Do(t.Context(), "next", nothing, redlock.Wait(20*time.Second)))
	require.NoError(t, lock.Unlock(t.Context()))
}

func fillPool(t *testing.T, client *redis.Client) {
	for range client.Options().PoolSize {
		conn := client.Conn()
		defer conn.Close()
		require.NoError(t, conn.Ping(t.Context()).Err())
	}
}

// replicaFeigner is a hook that makes INFO describe a replica.
type replicaFeigner struct{ hook }

func (replicaFeigner) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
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

// The program may go on reading from that replica for days.
func TestAddressThatStaysAReplicaCostsThePoolFewConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		var dials atomic.Int32
		clients := clientsOf(t, fleet, hook{dial: counting(&dials).dial})
		locker := newLocker(t, wrapped(clients))
		synctest.Wait()
		clients[0].AddHook(replicaFeigner{})
		fleet.Node(0).Pause()
		_ = locker.Do(t.Context(), "job", nothing, redlock.Wait(20*time.Second))
		fleet.Node(0).Resume()
		time.Sleep(3 * time.Minute)

		dials.Store(0)
		time.Sleep(time.Minute)
		if count := dials.Load(); count == 0 || count > 150 {
			t.Errorf("%d dials in a minute, want a few, since the address may yet lead to a master", count)
		}
	})
}
