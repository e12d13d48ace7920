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
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// failoverBed is a Locker whose only node can fail over.
type failoverBed struct {
	locker   *redlock.Locker
	failOver func() error
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func behindSentinel(t *testing.T) failoverBed {
	group := sentineltest.NewGroup(t, sentineltest.Config{Replicas: 2})
	locker, err := redlock.Open([]string{group.URL()})
	mustSucceed(t, err)
	return failoverBed{locker: locker, failOver: func() error { return maintenance.FailOver(group) }}
}

// behindEndpoint has an address that leads new connections to the master which a Sentinel names.
func behindEndpoint(t *testing.T) failoverBed {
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
	mustSucceed(t, err)
	return failoverBed{locker: locker, failOver: func() error { return maintenance.FailOver(group) }}
}

// onCluster forces the failover of a replica that is a second behind. A planned one would wait for it.
func onCluster(t *testing.T) failoverBed {
	const voterSlot = 16320
	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(1), redlocktest.Proxied())
	locker, err := redlock.Open([]string{cluster.URL() + "&voters=1"})
	mustSucceed(t, err)
	master := cluster.MasterOf(voterSlot)
	replica := cluster.ReplicasOf(master)[0]
	failOver := func() error {
		err := replica.CutReplication()
		time.Sleep(time.Second)
		return errors.Join(err, replica.ForceFailover(), replica.MendReplication())
	}
	return failoverBed{locker: locker, failOver: failOver}
}

func TestLeasesReleasedDuringAFailoverStayReleased(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test waits out quarantines: set REDLOCK_TEST_LONG=1")
	}
	redlocktest.RequireServer(t)
	for name, deploy := range map[string]func(*testing.T) failoverBed{
		"Sentinel": behindSentinel, "endpoint": behindEndpoint, "cluster": onCluster,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bed := deploy(t)
			defer bed.locker.Close()
			mustSucceed(t, bed.locker.Bootstrap(t.Context()))
			released := bed.releaseDuringFailover(t)
			if len(released) == 0 {
				t.Fatal("no release has succeeded")
			}
			_, err := bed.locker.Lock(t.Context(), "after the quarantine", redlock.Wait(time.Minute))
			mustSucceed(t, err)
			for _, name := range released {
				if _, err := bed.locker.TryLock(t.Context(), name); err != nil {
					t.Errorf("%s was released: %v", name, err)
				}
			}
		})
	}
}

// releaseDuringFailover releases ten leases a second, every other one by its stored value. It returns the names for which
// that has succeeded.
func (bed failoverBed) releaseDuringFailover(t *testing.T) (released []string) {
	var leases []*redlock.Lock
	for i := range 40 {
		lease, err := bed.locker.Lock(t.Context(), fmt.Sprint("job/", i), redlock.Lease(time.Hour), redlock.Wait(time.Minute))
		mustSucceed(t, err)
		leases = append(leases, lease)
	}
	time.Sleep(time.Second) // The replicas get the leases.
	var operator sync.WaitGroup
	defer operator.Wait()
	operator.Go(func() {
		if err := bed.failOver(); err != nil {
			t.Error(err)
		}
	})
	for i, lease := range leases {
		release := lease.Unlock
		if i%2 == 0 {
			value, err := lease.Detach()
			mustSucceed(t, err)
			release = func(ctx context.Context) error { return bed.locker.Release(ctx, lease.Name(), value) }
		}
		if release(t.Context()) == nil {
			released = append(released, lease.Name())
		}
		time.Sleep(100 * time.Millisecond)
	}
	return released
}
