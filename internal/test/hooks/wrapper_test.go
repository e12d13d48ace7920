package hooks

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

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
	must(t, old.Replicate())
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
	must(t, err)

	must(t, successor.Client().Set(t.Context(), "held", lock.Value(), time.Minute).Err())
	master.Store(successor)
	must(t, old.Demote())
	must(t, locker.Do(t.Context(), "next", nothing, redlock.Wait(20*time.Second)))
	must(t, lock.Unlock(t.Context()))
}

func fillPool(t *testing.T, client *redis.Client) {
	for range client.Options().PoolSize {
		conn := client.Conn()
		defer conn.Close()
		must(t, conn.Ping(t.Context()).Err())
	}
}
