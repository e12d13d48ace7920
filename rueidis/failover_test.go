package redlockrueidis

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/redlock"
)

// These tests use real Sentinels to check the documented ways to connect through Sentinel.

// startGroup starts a master with two replicas and three Sentinels.
func startGroup(t *testing.T, sentinelSettings ...string) *sentineltest.Group {
	t.Helper()
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test takes about a minute: set REDLOCK_TEST_LONG=1")
	}
	t.Parallel()
	return sentineltest.NewGroup(t, sentineltest.Config{Replicas: 2, SentinelSettings: sentinelSettings})
}

// documentedLockers returns a Locker from New with default options, and one from FromClients with the settings that its
// doc comment requires. Both use the group's first Sentinel.
func documentedLockers(t *testing.T, group *sentineltest.Group) map[string]*redlock.Locker {
	t.Helper()
	option := rueidis.ClientOption{InitAddress: group.SentinelAddrs()}
	option.Sentinel.MasterSet = sentineltest.MasterName
	viaNew, err := New([]rueidis.ClientOption{option})
	require.NoError(t, err)
	t.Cleanup(func() { _ = viaNew.Close() })

	option.Sentinel.TopologyRefreshInterval = time.Second
	option.Sentinel.Dialer.KeepAlive = time.Second
	appClient, err := rueidis.NewClient(option)
	require.NoError(t, err)
	t.Cleanup(appClient.Close)
	viaFromClients, err := FromClients([]rueidis.Client{appClient})
	require.NoError(t, err)
	t.Cleanup(func() { _ = viaFromClients.Close() })
	return map[string]*redlock.Locker{"New": viaNew, "FromClients": viaFromClients}
}

// The first Sentinel leads this failover, so it announces the new master only after the replicas have synchronized.
// FromClients loses locks here without TopologyRefreshInterval.
func TestHeldLocksSurviveAPlannedFailover(t *testing.T) {
	const (
		locksPerLocker  = 10
		defaultTTL      = 10 * time.Second
		renewalInterval = defaultTTL / 3
	)
	group := startGroup(t)
	lockers := documentedLockers(t, group)
	var locks []*redlock.Lock
	for i := range locksPerLocker {
		for constructor, locker := range lockers {
			lock, err := locker.Lock(t.Context(), fmt.Sprint(constructor, "/", i), redlock.Wait(time.Minute))
			require.NoError(t, err)
			locks = append(locks, lock)
		}
		time.Sleep(renewalInterval / locksPerLocker) // The failover then meets every phase of renewal.
	}

	_, err := group.FailOver()
	require.NoError(t, err)
	// The old master is demoted after about one TTL, and a lock that it has renewed lasts for another.
	time.Sleep(2*defaultTTL + 5*time.Second)
	for _, lock := range locks {
		if lock.Err() != nil {
			t.Errorf("%s: %v", lock.Name(), lock.Reason())
		}
	}
}

// Without Dialer.KeepAlive, the client of FromClients can wait for its unresponsive Sentinel forever.
func TestLocksAreGrantedAfterTheMasterAndASentinelHang(t *testing.T) {
	group := startGroup(t, "sentinel down-after-milliseconds m 5000", "sentinel failover-timeout m 15000")
	lockers := documentedLockers(t, group)
	lockAndUnlock := func() {
		for constructor, locker := range lockers {
			lock, err := locker.Lock(t.Context(), constructor, redlock.Wait(2*time.Minute))
			if err != nil {
				t.Fatalf("%s: %v", constructor, err)
			}
			require.NoError(t, lock.Unlock(t.Context()))
		}
	}
	lockAndUnlock()
	for _, server := range []*sentineltest.Server{group.Master(), group.Sentinels()[0]} {
		server.Pause()
		defer server.Resume()
	}
	lockAndUnlock()
}
