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

// This library and redsync keep each other out of a name on the same nodes.
func TestBesideRedsync(t *testing.T) {
	t.Run("embedded", func(t *testing.T) { besideRedsync(t, redlocktest.New(t, 5)) })
	t.Run("processes", func(t *testing.T) {
		redlocktest.RequireServer(t)
		besideRedsync(t, redlocktest.New(t, 5, redlocktest.Processes()))
	})
}

func besideRedsync(t *testing.T, fleet *redlocktest.Fleet) {
	own := using(must(redlock.New(fleet.Clients(), redlock.WithTTL(time.Minute), redlock.WithoutRestartGuard(),
		redlock.WithNodeTimeout(10*time.Second)))) // the race detector slows embedded nodes down
	defer own.close()
	var clients []redis.UniversalClient
	var pools []redsyncredis.Pool
	for i, n := range fleet.Nodes() { // its calls to a dead node would take a second with the defaults
		clients = append(clients, redis.NewClient(&redis.Options{Addr: n.Addr(), MaxRetries: -1, DialerRetries: 1}))
		pools = append(pools, goredis.NewPool(clients[i]))
	}
	other := redsyncOn(clients, redsync.WithExpiry(time.Minute), patient, redsync.WithRetryDelay(5*time.Millisecond))
	defer other.close()
	if n := queue([]subject{own, other}, 4, 1, 100*time.Millisecond); n.get("acquired") < 4 || n.get("twice")+n.get("failed") > 0 {
		t.Errorf("under contention: %v", n)
	}
	for _, dead := range [][]int{nil, {1}, {3}} {
		for _, i := range dead {
			fleet.Node(i).Kill()
		}
		for _, fast := range []bool{false, true} {
			name := fmt.Sprint("lock:", dead, fast)
			bothWays(t, own.locker, redsync.New(pools...).NewMutex(name, redsync.WithExpiry(time.Minute), redsync.WithFailFast(fast)))
		}
	}
}

// bothWays: whoever holds a name, the other does not get it, does not hurt it, and gets it after.
func bothWays(t *testing.T, l *redlock.Locker, m *redsync.Mutex) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // for hangs
	defer cancel()
	expect := func(what string, ok bool) {
		if !ok {
			t.Fatalf("%s: not true that %s", m.Name(), what)
		}
	}
	k := must(l.TryLock(ctx, m.Name()))
	expect("redsync is kept out", m.TryLock() != nil)
	expect("our lock is unhurt", k.Err() == nil && k.Extend(ctx) == nil && k.Unlock(ctx) == nil)
	expect("redsync gets it then", m.LockContext(ctx) == nil)
	_, err := l.TryLock(ctx, m.Name())
	expect("we are kept out", errors.Is(err, redlock.ErrHeld))
	extended, _ := m.Extend()
	unlocked, _ := m.Unlock()
	expect("its lock is unhurt", extended && unlocked)
	k, err = l.Lock(ctx, m.Name())
	expect("we get it then", err == nil && k.Unlock(ctx) == nil)
}
