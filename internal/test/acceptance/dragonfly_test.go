package acceptance_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlock"
)

const dragonflyFlag = "--default_lua_flags=allow-undeclared-keys"

// dragonflyURLs returns the URL of an imitation of Dragonfly in front of the first node.
func (t *bed) dragonflyURLs(dragonfly *serviceproxy.Dragonfly) []string {
	return []string{"redis://" + serviceproxy.StartDragonfly(t.T, t.Node(0).Addr(), dragonfly).Addr()}
}

func TestDragonflyWithDefaultFlagsIsRefused(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		_, err := redlock.Open(t.dragonflyURLs(&serviceproxy.Dragonfly{}), patient(long, nil)...)
		t.fails(err, redlock.ErrConfig, dragonflyFlag)
	})
}

// Without the restart guard, exclusive locks need no undeclared key, so only the other calls may fail.
func TestDragonflyWithDefaultFlagsAndNoGuard(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		for _, option := range []redlock.Option{redlock.WithBestEffort(), redlock.WithoutRestartGuard()} {
			locker := t.lockerAt(t.dragonflyURLs(&serviceproxy.Dragonfly{}), long, option)
			lock := t.lock(locker, "lock:a")
			t.fails(errOf(locker.List(t.ctx(), "")), redlock.ErrNoQuorum, redlock.ErrConfig, dragonflyFlag)
			t.fails(errOf(locker.RLock(t.ctx(), "lock:b")), redlock.ErrNoQuorum, redlock.ErrConfig, dragonflyFlag)
			t.fails(errOf(locker.Semaphore("permits", 2).Acquire(t.ctx())), redlock.ErrNoQuorum, redlock.ErrConfig, dragonflyFlag)
			t.ok(lock.Extend(t.ctx()))
			t.unlock(lock)
		}
	})
}

func TestDragonflyWithUndeclaredKeysReleasesLongLocks(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		locker := t.bootstrap(t.lockerAt(t.dragonflyURLs(&serviceproxy.Dragonfly{AllowUndeclaredKeys: true}), long))
		countListed := func() int64 { return t.Node(0).Client().ZCard(t.ctx(), keyspace.LongLocks).Val() }
		lock, err := locker.Lock(t.ctx(), "lock:a", redlock.Lease(24*time.Hour))
		t.ok(err)
		t.check(countListed() == 1, "the lease is not listed as a long lock")
		t.unlock(lock)
		t.check(countListed() == 0, "the released lease is still listed")
	})
}
