package acceptance_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// embeddingClient is an application's wrapper around a client.
type embeddingClient struct{ redis.UniversalClient }

// mustOpen returns a function that takes the results of a constructor, and closes the Locker after the test.
func mustOpen(t *testing.T) func(*redlock.Locker, error) *redlock.Locker {
	return func(locker *redlock.Locker, err error) *redlock.Locker {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = locker.Close() })
		return locker
	}
}

// lockTraits describes how a Locker stores its locks.
type lockTraits struct {
	// keyIsName is true if the key is the lock's name, without the hash tag of a voter.
	keyIsName bool
	hasToken  bool
}

// assertLockTraits acquires a lock, and checks its traits. It looks for the key through client.
func assertLockTraits(t *testing.T, locker *redlock.Locker, client redis.UniversalClient, name string, want lockTraits) {
	t.Helper()
	err := locker.Do(t.Context(), name, func(ctx context.Context, lock *redlock.Lock) error {
		if found := client.Exists(ctx, name).Val() == 1; found != want.keyIsName || (lock.Token() != 0) != want.hasToken {
			t.Errorf("%s: found under its name: %t; token %d", name, found, lock.Token())
		}
		return nil
	}, redlock.Wait(20*time.Second))
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
}

// On a cluster, NewUniversal uses voters by default. In best-effort mode a lock is one plain key, and a frozen shard
// does not affect locks on other shards.
func TestNewUniversalOnACluster(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	takeServerSlot(t)
	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(0))
	client := cluster.Client()
	voters := mustOpen(t)(redlock.NewUniversal(embeddingClient{client}))
	if err := procs.Bootstrap(t.Context(), voters); err != nil {
		t.Fatal(err)
	}
	assertLockTraits(t, voters, client, "voters", lockTraits{keyIsName: false, hasToken: true})

	bestEffort := []*redlock.Locker{
		mustOpen(t)(redlock.NewUniversal(embeddingClient{client}, redlock.WithBestEffort())),
		mustOpen(t)(redlock.NewCluster(client, redlock.ClusterOptions{}, redlock.WithBestEffort())),
		mustOpen(t)(redlock.Open([]string{cluster.URL() + "&guard=best-effort"})),
	}
	for _, locker := range bestEffort {
		assertLockTraits(t, locker, client, "plain", lockTraits{keyIsName: true, hasToken: false})
	}

	// The tag b is in the first third of the hash slots, and a in the last.
	frozen := cluster.MasterOf(0)
	frozen.Pause()
	defer frozen.Resume()
	for i, locker := range bestEffort {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, _ = locker.TryLock(ctx, fmt.Sprint("{b}", i))
		cancel()
		if _, err := locker.TryLock(t.Context(), fmt.Sprint("{a}", i)); err != nil {
			t.Errorf("Locker %d, while another shard is frozen: %v", i, err)
		}
	}
}

func TestNewUniversalBehindSentinel(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	takeServerSlot(t)
	group := sentineltest.NewGroup(t, sentineltest.Config{Replicas: 1, Settings: []string{"repl-diskless-sync-delay 0"}})
	options := group.FailoverOptions()
	options.DB = 2
	plain := redis.NewFailoverClient(options)
	defer plain.Close()
	routedOptions := *options
	routedOptions.RouteRandomly = true
	routed := redis.NewFailoverClusterClient(&routedOptions)
	defer routed.Close()

	locker := mustOpen(t)(redlock.NewUniversal(embeddingClient{routed}))
	if err := procs.Bootstrap(t.Context(), locker); err != nil {
		t.Fatal(err)
	}
	// Only a client that is known to follow Sentinel gets the restart guard's rules for failovers.
	if state, err := locker.Inspect(t.Context(), "routed"); err != nil || !strings.Contains(fmt.Sprint(state), "sentinel") {
		t.Errorf("got the state %v and the error %v, want a node behind Sentinel", state, err)
	}
	assertLockTraits(t, locker, plain, "routed", lockTraits{keyIsName: true, hasToken: true})
	assertLockTraits(t, mustOpen(t)(redlock.NewUniversal(plain)), plain, "plain",
		lockTraits{keyIsName: true, hasToken: true})
	assertLockTraits(t, mustOpen(t)(redlock.NewUniversal(routed, redlock.WithBestEffort())), plain, "best effort",
		lockTraits{keyIsName: true, hasToken: false})
}

// After a planned failover, the old master accepts writes for about 10 s, while other libraries use the new one. The
// Locker must switch as soon as its client does.
func TestBestEffortFollowsAFailoverClusterClient(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	takeServerSlot(t)
	group := sentineltest.NewGroup(t, sentineltest.Config{Replicas: 1, Settings: []string{"repl-diskless-sync-delay 0"}})
	options := group.FailoverOptions()
	options.RouteRandomly = true
	routed := redis.NewFailoverClusterClient(options)
	defer routed.Close()
	locker := mustOpen(t)(redlock.NewUniversal(routed, redlock.WithBestEffort()))
	assertLockTraits(t, locker, group.Master().Client(), "before", lockTraits{keyIsName: true, hasToken: false})

	promoted, err := group.FailOver()
	if err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); time.Since(began) < 30*time.Second; time.Sleep(10 * time.Millisecond) {
		master, err := routed.MasterForKey(t.Context(), "after")
		if err == nil && strings.HasSuffix(master.Options().Addr, ":"+promoted.Port()) {
			break
		}
	}
	assertLockTraits(t, locker, promoted.Client(), "after", lockTraits{keyIsName: true, hasToken: false})
}

func TestBestEffortUnlocksWhileAHashSlotMoves(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	takeServerSlot(t)
	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(0))
	client := cluster.Client()
	locker := mustOpen(t)(redlock.NewUniversal(client, redlock.WithBestEffort()))
	var locks []*redlock.Lock
	lockBothKinds := func(place string) {
		writer, writerErr := locker.Lock(t.Context(), "{b}writer on the "+place, redlock.Lease(time.Minute))
		reader, readerErr := locker.RLock(t.Context(), "{b}reader on the "+place, redlock.Lease(time.Minute))
		if err := errors.Join(writerErr, readerErr); err != nil {
			t.Fatal(err)
		}
		locks = append(locks, writer, reader)
	}
	lockBothKinds("source")
	const slotOfB = 3300
	if _, err := cluster.BeginMove(slotOfB, cluster.MasterOf(16383)); err != nil {
		t.Fatal(err)
	}
	lockBothKinds("target")
	for _, lock := range locks {
		if err := errors.Join(lock.Extend(t.Context()), lock.Unlock(t.Context())); err != nil {
			t.Errorf("%s: %v", lock.Name(), err)
		}
		if left, err := client.Exists(t.Context(), lock.Name()).Result(); left != 0 || err != nil {
			t.Errorf("%s: %d keys are left, with the error %v", lock.Name(), left, err)
		}
	}
}
