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

// embeddingClient is a program's wrapper.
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

// wantKey takes a lock, and checks whether client finds it under its name, and whether it has a token.
func wantKey(t *testing.T, locker *redlock.Locker, client redis.UniversalClient, name string, isPlain, hasToken bool) {
	t.Helper()
	err := locker.Do(t.Context(), name, func(ctx context.Context, lock *redlock.Lock) error {
		if found := client.Exists(ctx, name).Val() == 1; found != isPlain || (lock.Token() != 0) != hasToken {
			t.Errorf("%s: found under its name: %t; token %d", name, found, lock.Token())
		}
		return nil
	}, redlock.Wait(20*time.Second))
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
}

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
	wantKey(t, voters, client, "voters", false, true)

	bestEffort := []*redlock.Locker{
		mustOpen(t)(redlock.NewUniversal(embeddingClient{client}, redlock.WithBestEffort())),
		mustOpen(t)(redlock.NewCluster(client, redlock.ClusterOptions{}, redlock.WithBestEffort())),
		mustOpen(t)(redlock.Open([]string{cluster.URL() + "&guard=best-effort"})),
	}
	for _, locker := range bestEffort {
		wantKey(t, locker, client, "plain", true, false)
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
			t.Errorf("Locker %d, beside a frozen shard: %v", i, err)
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
	wantKey(t, locker, plain, "routed", true, true)
	wantKey(t, mustOpen(t)(redlock.NewUniversal(plain)), plain, "plain", true, true)
	wantKey(t, mustOpen(t)(redlock.NewUniversal(routed, redlock.WithBestEffort())), plain, "best effort", true, false)
}

// After a planned failover the old master takes writes for about 10 s, while other libraries use the new one.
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
	wantKey(t, locker, group.Master().Client(), "before", true, false)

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
	wantKey(t, locker, promoted.Client(), "after", true, false)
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
