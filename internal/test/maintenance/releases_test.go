package maintenance_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/maintenance"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// failoverFixture is a Locker whose only node can fail over.
type failoverFixture struct {
	locker   *redlock.Locker
	failOver func() error
}

func behindSentinel(t *testing.T) failoverFixture {
	group := sentineltest.NewGroup(t, sentineltest.Config{Replicas: 2})
	locker, err := redlock.Open([]string{group.URL()})
	require.NoError(t, err)
	return failoverFixture{locker: locker, failOver: func() error { return maintenance.FailOver(group) }}
}

// behindEndpoint simulates a fixed address that routes new connections to the current master.
func behindEndpoint(t *testing.T) failoverFixture {
	group := sentineltest.NewGroup(t, sentineltest.Config{Replicas: 2})
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: group.SentinelAddrs()[0]})
	t.Cleanup(func() { _ = sentinel.Close() })
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		master, err := sentinel.GetMasterAddrByName(ctx, group.FailoverOptions().MasterName).Result()
		if err != nil {
			return nil, err
		}
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(master[0], master[1]))
	}
	client := redis.NewClient(&redis.Options{Addr: group.Master().Addr(), Dialer: dial})
	t.Cleanup(func() { _ = client.Close() })
	locker, err := redlock.NewUniversal(client)
	require.NoError(t, err)
	return failoverFixture{locker: locker, failOver: func() error { return maintenance.FailOver(group) }}
}

// onCluster forces a failover to a replica that is one second behind. A planned failover would let it catch up first.
func onCluster(t *testing.T) failoverFixture {
	const voterSlot = 16320
	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(1), redlocktest.Proxied())
	locker, err := redlock.Open([]string{cluster.URL() + "&voters=1"})
	require.NoError(t, err)
	master := cluster.MasterOf(voterSlot)
	replica := cluster.ReplicasOf(master)[0]
	failOver := func() error {
		err := replica.CutReplication()
		time.Sleep(time.Second)
		return errors.Join(err, replica.ForceFailover(), replica.MendReplication())
	}
	return failoverFixture{locker: locker, failOver: failOver}
}

// The promoted replica may have missed a release that the old master confirmed. After the quarantine, every lease whose
// release succeeded must be free.
func TestLeasesReleasedDuringAFailoverStayReleased(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test waits out quarantines: set REDLOCK_TEST_LONG=1")
	}
	redlocktest.RequireServer(t)
	for name, deploy := range map[string]func(*testing.T) failoverFixture{
		"Sentinel": behindSentinel, "endpoint": behindEndpoint, "cluster": onCluster,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fixture := deploy(t)
			defer fixture.locker.Close()
			require.NoError(t, fixture.locker.Bootstrap(t.Context()))
			released := fixture.releaseDuringFailover(t)
			if len(released) == 0 {
				t.Fatal("no release has succeeded")
			}
			_, err := fixture.locker.Lock(t.Context(), "after the quarantine", redlock.Wait(time.Minute))
			require.NoError(t, err)
			for _, name := range released {
				if _, err := fixture.locker.TryLock(t.Context(), name); err != nil {
					t.Errorf("%s was released: %v", name, err)
				}
			}
		})
	}
}

// releaseDuringFailover releases ten leases per second during a failover, alternating between Locker.Release and
// Unlock. It returns the names whose release succeeded.
func (fixture failoverFixture) releaseDuringFailover(t *testing.T) (released []string) {
	var leases []*redlock.Lock
	for i := range 40 {
		lease, err := fixture.locker.Lock(t.Context(), fmt.Sprint("job/", i), redlock.Lease(time.Hour),
			redlock.Wait(time.Minute))
		require.NoError(t, err)
		leases = append(leases, lease)
	}
	time.Sleep(time.Second) // The replicas get the leases.
	var operator sync.WaitGroup
	defer operator.Wait()
	operator.Go(func() {
		if err := fixture.failOver(); err != nil {
			t.Error(err)
		}
	})
	for i, lease := range leases {
		release := lease.Unlock
		if i%2 == 0 {
			value, err := lease.Detach()
			require.NoError(t, err)
			release = func(ctx context.Context) error { return fixture.locker.Release(ctx, lease.Name(), value) }
		}
		if release(t.Context()) == nil {
			released = append(released, lease.Name())
		}
		time.Sleep(100 * time.Millisecond)
	}
	return released
}
