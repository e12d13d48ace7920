package main

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This library and redsync exclude each other on the same five nodes: under contention, and with up to two nodes down.
func TestMutualExclusionWithRedsync(t *testing.T) {
	t.Run("embedded", func(t *testing.T) { testMutualExclusionWithRedsync(t, redlocktest.New(t, 5)) })
	t.Run("processes", func(t *testing.T) {
		redlocktest.RequireServer(t)
		testMutualExclusionWithRedsync(t, redlocktest.New(t, 5, redlocktest.Processes()))
	})
}

func testMutualExclusionWithRedsync(t *testing.T, fleet *redlocktest.Fleet) {
	own := newRedlockSubject(must(redlock.New(fleet.Clients(), redlock.WithTTL(time.Minute), redlock.WithoutRestartGuard(),
		redlock.WithNodeTimeout(10*time.Second)))) // The race detector slows embedded nodes down.
	defer own.close()
	var clients []redis.UniversalClient
	var pools []redsyncredis.Pool
	for i, n := range fleet.Nodes() { // With default retries, each redsync call to a dead node would take a second.
		clients = append(clients, redis.NewClient(&redis.Options{Addr: n.Addr(), MaxRetries: -1, DialerRetries: 1}))
		pools = append(pools, goredis.NewPool(clients[i]))
	}
	other := newRedsyncSubject(clients, redsync.WithExpiry(time.Minute), retryForever, redsync.WithRetryDelay(5*time.Millisecond))
	defer other.close()
	const waiterCount = 4
	n := runWaiters([]subject{own, other}, waiterCount, 100*time.Millisecond)
	if n.get("acquired") < waiterCount || n.get("twice")+n.get("failed") > 0 {
		t.Errorf("got %v, want every waiter to acquire the lock without violations or failures", n)
	}
	// Killed nodes stay down, so the iterations run with zero, one and two nodes down.
	for _, dead := range [][]int{nil, {1}, {3}} {
		for _, i := range dead {
			fleet.Node(i).Kill()
		}
		for _, fast := range []bool{false, true} {
			name := fmt.Sprint("lock:", dead, fast)
			mutex := redsync.New(pools...).NewMutex(name, redsync.WithExpiry(time.Minute), redsync.WithFailFast(fast))
			requireMutualExclusion(t, own.locker, mutex)
		}
	}
}

// requireMutualExclusion lets each library hold the lock in turn. The other library must fail to acquire it, leave it
// intact, and succeed after the release.
func requireMutualExclusion(t *testing.T, l *redlock.Locker, m *redsync.Mutex) {
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	requireThat := func(what string, ok bool) {
		if !ok {
			t.Fatalf("%s: expected that %s", m.Name(), what)
		}
	}
	lock := must(l.TryLock(ctx, m.Name()))
	requireThat("redsync is excluded", m.TryLock() != nil)
	requireThat("redlock's lock is intact", lock.Err() == nil && lock.Extend(ctx) == nil && lock.Unlock(ctx) == nil)
	requireThat("redsync acquires the released lock", m.LockContext(ctx) == nil)
	_, err := l.TryLock(ctx, m.Name())
	requireThat("redlock is excluded", errors.Is(err, redlock.ErrHeld))
	extended, _ := m.Extend()
	unlocked, _ := m.Unlock()
	requireThat("redsync's lock is intact", extended && unlocked)
	lock, err = l.Lock(ctx, m.Name())
	requireThat("redlock acquires the released lock", err == nil && lock.Unlock(ctx) == nil)
}
