package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"

	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// appVersion is one version of an application. It runs work while holding the named lock.
type appVersion func(ctx context.Context, name string, work func()) error

// The test follows the cluster migration steps in docs/migration.md. A rolling deployment runs two consecutive versions
// at the same time, so each such pair must exclude each other.
func TestMigrationOnACluster(t *testing.T) {
	redlocktest.RequireServer(t)
	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(0))
	open := func(opts ...redlock.Option) *redlock.Locker {
		locker := must(redlock.NewUniversal(cluster.Client(), opts...))
		t.Cleanup(func() { _ = locker.Close() })
		return locker
	}
	if err := procs.Bootstrap(t.Context(), open()); err != nil {
		t.Fatal(err)
	}
	withRedsync := deployRedsync(redsync.New(goredis.NewPool(cluster.Client())))
	withRedislock := deployRedislock(redislock.New(cluster.Client()))
	withBestEffort := deployLocker(open(redlock.WithBestEffort()))
	withBoth := deployBothLocks(open(redlock.WithBestEffort()), open())
	withDefaults := deployLocker(open())

	for name, versions := range map[string][2]appVersion{
		"redsync, best effort":   {withRedsync, withBestEffort},
		"redislock, best effort": {withRedislock, withBestEffort},
		"redsync, both":          {withRedsync, withBoth},
		"redislock, both":        {withRedislock, withBoth},
		"best effort, both":      {withBestEffort, withBoth},
		"both, default options":  {withBoth, withDefaults},
	} {
		if overlaps := countOverlaps(t, name, versions); overlaps > 0 {
			t.Errorf("%s: two holders, %d times", name, overlaps)
		}
	}

	// Negative control: skipping the version that holds both locks must result in two holders.
	hadTwoHolders := false
	err := withRedsync(t.Context(), "control", func() {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_ = withDefaults(ctx, "control", func() { hadTwoHolders = true })
	})
	if err != nil || !hadTwoHolders {
		t.Errorf("control: two holders: %t; error: %v", hadTwoHolders, err)
	}
}

// countOverlaps makes two callers of each version contend for a lock, and returns how often their work overlapped.
func countOverlaps(t *testing.T, name string, versions [2]appVersion) int32 {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var holders, overlaps atomic.Int32
	work := func() {
		if holders.Add(1) > 1 {
			overlaps.Add(1)
		}
		time.Sleep(10 * time.Millisecond)
		holders.Add(-1)
	}
	var callers sync.WaitGroup
	for i := range 4 {
		callers.Go(func() {
			for range 5 {
				if err := versions[i%2](ctx, name, work); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		})
	}
	callers.Wait()
	return overlaps.Load()
}

func deployRedsync(locks *redsync.Redsync) appVersion {
	return func(ctx context.Context, name string, work func()) error {
		mutex := locks.NewMutex(name, redsync.WithExpiry(time.Minute), retryForever, redsync.WithRetryDelay(5*time.Millisecond))
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		work()
		_, err := mutex.UnlockContext(ctx)
		return err
	}
}

func deployRedislock(locks *redislock.Client) appVersion {
	return func(ctx context.Context, name string, work func()) error {
		lock, err := locks.Obtain(ctx, name, time.Minute, &redislock.Options{RetryStrategy: redislock.LinearBackoff(5 * time.Millisecond)})
		if err != nil {
			return errors.Join(err, ctx.Err())
		}
		work()
		return lock.Release(ctx)
	}
}

func deployLocker(locker *redlock.Locker) appVersion {
	return func(ctx context.Context, name string, work func()) error {
		return locker.Do(ctx, name, func(context.Context, *redlock.Lock) error {
			work()
			return nil
		})
	}
}

func deployBothLocks(bestEffort, guarded *redlock.Locker) appVersion {
	return func(ctx context.Context, name string, work func()) error {
		return bestEffort.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error {
			return deployLocker(guarded)(ctx, name, work)
		})
	}
}
