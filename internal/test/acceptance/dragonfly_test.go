package acceptance_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlock"
)

const dragonflyFlag = "--default_lua_flags=allow-undeclared-keys"

// dragonflyURLs returns the URL of an imitation of Dragonfly in front of the first node.
func (t *fixture) dragonflyURLs(dragonfly *serviceproxy.Dragonfly) []string {
	return []string{"redis://" + serviceproxy.StartDragonfly(t.T, t.Node(0).Addr(), dragonfly).Addr()}
}

// A proxy imitates Dragonfly, which by default forbids scripts to access undeclared keys. The error must name the
// server flag that allows them.
func TestDragonflyWithDefaultFlagsIsRefused(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		_, err := redlock.Open(t.dragonflyURLs(&serviceproxy.Dragonfly{}), testOptions(minuteTTL)...)
		t.requireErrorMatches(err, redlock.ErrConfig, dragonflyFlag)
	})
}

// Without the restart guard, exclusive locks need no undeclared key, so only the other calls may fail.
func TestDragonflyWithDefaultFlagsAndNoGuard(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		for _, option := range []redlock.Option{redlock.WithBestEffort(), redlock.WithoutRestartGuard()} {
			locker := t.lockerFromURLs(t.dragonflyURLs(&serviceproxy.Dragonfly{}), minuteTTL, option)
			lock := t.mustAcquire(locker, "lock:a")
			t.requireErrorMatches(errOf(locker.List(t.ctx(), "")), redlock.ErrNoQuorum, redlock.ErrConfig, dragonflyFlag)
			t.requireErrorMatches(errOf(locker.RLock(t.ctx(), "lock:b")),
				redlock.ErrNoQuorum, redlock.ErrConfig, dragonflyFlag)
			// Only the search after a wrong guess needs undeclared keys.
			semaphore := locker.Semaphore("permits", 2)
			first := t.mustLock(semaphore.Acquire(t.ctx()))
			second := t.mustLock(semaphore.Acquire(t.ctx()))
			t.requireErrorMatches(errOf(semaphore.Acquire(t.ctx())), redlock.ErrNoQuorum, redlock.ErrConfig, dragonflyFlag)
			t.mustUnlock(first)
			t.mustUnlock(second)
			require.NoError(t, lock.Extend(t.ctx()))
			t.mustUnlock(lock)
		}
	})
}

func TestDragonflyWithUndeclaredKeysReleasesLongLocks(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		locker := t.mustBootstrap(t.lockerFromURLs(t.dragonflyURLs(&serviceproxy.Dragonfly{AllowUndeclaredKeys: true}), minuteTTL))
		countListed := func() int64 { return t.Node(0).Client().ZCard(t.ctx(), keyspace.LongLocks).Val() }
		lock, err := locker.Lock(t.ctx(), "lock:a", redlock.Lease(24*time.Hour))
		require.NoError(t, err)
		t.assertTrue(countListed() == 1, "the lease is not listed as a long lock")
		t.mustUnlock(lock)
		t.assertTrue(countListed() == 0, "the released lease is still listed")
	})
}
