package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// hangTimeout is long enough that only a hung test reaches it.
const hangTimeout = 20 * time.Second

// In best-effort mode, this library works on every deployment that redsync supports, and the two exclude each other.
func TestBestEffortAlongsideRedsync(t *testing.T) {
	for name, start := range setups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			defer failOnPanic(t)
			s := start(t)
			defer s.client.Close()
			b := &bestEffortFixture{setup: s, redsync: redsync.New(goredis.NewPool(s.client))}
			b.fromClient = must(redlock.NewUniversal(s.client, redlock.WithBestEffort()))
			defer b.fromClient.Close()
			if s.url == "" {
				b.fromURL = must(redlock.NewUniversal(s.client, redlock.WithBestEffort()))
			} else {
				b.fromURL = must(redlock.Open([]string{s.url + "?guard=best-effort"}))
			}
			defer b.fromURL.Close()

			b.run(t, "excludes redsync", b.testExcludesRedsync)
			b.run(t, "excludes redislock", b.testExcludesRedislock)
			b.run(t, "contention", b.testOneHolderUnderContention)
			b.run(t, "renewal", b.testRenewal)
			b.run(t, "loss", b.testLossCancelsContext)
			b.run(t, "stored values", b.testStoredValues)
			b.run(t, "leader", b.testLeaderElection)
			b.run(t, "readers", b.testReadLocks)
			b.run(t, "permits", b.testSemaphore)
			b.run(t, "multi-locks", b.testMultiLocks)
			if b.wantRemedy != "" {
				b.run(t, "default options", b.testDefaultOptionsAreRejected)
			}
		})
	}
}

// bestEffortFixture has two best-effort Lockers and a redsync client on the same deployment.
type bestEffortFixture struct {
	setup
	fromClient *redlock.Locker
	fromURL    *redlock.Locker
	redsync    *redsync.Redsync
}

func (b *bestEffortFixture) run(t *testing.T, name string, check func(context.Context, *testing.T)) {
	t.Run(name, func(t *testing.T) {
		defer failOnPanic(t)
		if b.forceEviction != nil {
			b.forceEviction()
		}
		ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
		defer cancel()
		check(ctx, t)
	})
}

// namesOnAllShards returns enough lock names to cover every server of a deployment. The first three contain braces,
// which form a hash tag only in the third.
func namesOnAllShards(topic string) []string {
	names := []string{namePrefix + "}" + topic, namePrefix + "{}{" + topic + "}", namePrefix + "{" + topic + "}"}
	for i := range 12 {
		names = append(names, namePrefix+topic+strconv.Itoa(i))
	}
	return names
}

func (b *bestEffortFixture) newMutex(name string) *redsync.Mutex {
	return b.redsync.NewMutex(name, redsync.WithExpiry(time.Minute), retryForever, redsync.WithRetryDelay(5*time.Millisecond))
}

func (b *bestEffortFixture) testExcludesRedsync(_ context.Context, t *testing.T) {
	for _, name := range namesOnAllShards("redsync") {
		requireMutualExclusion(t, b.fromClient, b.newMutex(name))
		requireMutualExclusion(t, b.fromURL, b.newMutex(name))
	}
}

func (b *bestEffortFixture) testExcludesRedislock(ctx context.Context, t *testing.T) {
	for _, name := range namesOnAllShards("redislock") {
		ours := must(b.fromURL.TryLock(ctx, name))
		if _, err := redislock.Obtain(ctx, b.client, name, time.Minute, nil); !errors.Is(err, redislock.ErrNotObtained) {
			t.Errorf("redislock on %s, which redlock holds: got %v, want ErrNotObtained", name, err)
		}
		require.NoError(t, ours.Unlock(ctx))
		theirs := must(redislock.Obtain(ctx, b.client, name, time.Minute, nil))
		_, err := b.fromURL.TryLock(ctx, name)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, theirs.Release(ctx))
	}
}

func (b *bestEffortFixture) testOneHolderUnderContention(ctx context.Context, t *testing.T) {
	const name = namePrefix + "contended"
	var holders atomic.Int32
	work := func(context.Context, *redlock.Lock) error {
		defer holders.Add(-1)
		if holders.Add(1) > 1 {
			return errors.New("two holders")
		}
		time.Sleep(2 * time.Millisecond)
		return nil
	}
	withRedsync := func() error {
		mutex := b.newMutex(name)
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		defer mutex.Unlock()
		return work(ctx, nil)
	}
	withClient := func() error { return b.fromClient.Do(ctx, name, work) }
	withURL := func() error { return b.fromURL.Do(ctx, name, work) }
	var callers sync.WaitGroup
	for _, lockAndWork := range []func() error{withRedsync, withClient, withClient, withURL, withURL} {
		callers.Go(func() {
			for range 10 {
				if err := lockAndWork(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	callers.Wait()
}

// testRenewal holds each lock until it has been renewed, and checks that redsync is still excluded. It acquires the
// locks concurrently, so that their requests would share commands if the Locker allowed that.
func (b *bestEffortFixture) testRenewal(ctx context.Context, t *testing.T) {
	var holders sync.WaitGroup
	for _, name := range namesOnAllShards("renewed") {
		holders.Go(func() {
			err := b.fromURL.Do(ctx, name, func(ctx context.Context, lock *redlock.Lock) error {
				for first := lock.Until(); lock.Until().Equal(first) && ctx.Err() == nil; {
					time.Sleep(20 * time.Millisecond)
				}
				if b.newMutex(name).TryLock() == nil {
					return errors.New("redsync acquired the lock while it was held")
				}
				return context.Cause(ctx)
			}, redlock.TTL(3*time.Second))
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	holders.Wait()
}

func (b *bestEffortFixture) testLossCancelsContext(ctx context.Context, t *testing.T) {
	lock := must(b.fromURL.TryLock(ctx, namePrefix+"lost"))
	defer lock.Unlock(ctx)
	must(b.client.Del(ctx, lock.Name()).Result())
	require.ErrorIs(t, lock.Extend(ctx), redlock.ErrLost)
	<-lock.Context().Done()
	require.ErrorIs(t, context.Cause(lock.Context()), redlock.ErrLost)
}

// testStoredValues extends and releases the locks of both libraries from another Locker, using only their values.
func (b *bestEffortFixture) testStoredValues(ctx context.Context, t *testing.T) {
	for _, name := range namesOnAllShards("stored") {
		theirs := b.newMutex(name)
		require.NoError(t, theirs.LockContext(ctx))
		b.requireExtendAndRelease(ctx, t, name, theirs.Value())
		ours := must(b.fromClient.TryLock(ctx, name, redlock.Lease(time.Minute)))
		b.requireExtendAndRelease(ctx, t, name, must(ours.Detach()))
	}
}

func (b *bestEffortFixture) requireExtendAndRelease(ctx context.Context, t *testing.T, name, value string) {
	must(b.fromURL.Extend(ctx, name, value, time.Hour))
	if left := must(b.client.PTTL(ctx, name).Result()); left <= time.Minute {
		t.Errorf("%s expires in %v after being extended to an hour", name, left)
	}
	require.NoError(t, b.fromURL.Release(ctx, name, value))
	require.ErrorIs(t, b.fromURL.Release(ctx, name, value), redlock.ErrLost)
	_, err := b.fromURL.Extend(ctx, name, value, time.Hour)
	require.ErrorIs(t, err, redlock.ErrLost)
}

// testLeaderElection checks that a second candidate is elected only after the first resigns, and that FenceRedis
// rejects a best-effort term.
func (b *bestEffortFixture) testLeaderElection(ctx context.Context, t *testing.T) {
	const election = namePrefix + "office"
	term := must(leader.New(b.fromClient, election, "first").Campaign(ctx))
	second := leader.New(b.fromURL, election, "second")
	if identity := must(second.Leader(ctx)); identity != "first" {
		t.Errorf("got leader %q, want first", identity)
	}
	err := leader.FenceRedis(ctx, b.client, namePrefix+"{fence}", term.Token(), "SET", namePrefix+"{fence}:at", 1).Err()
	if err == nil || !strings.Contains(err.Error(), "WithBestEffort") {
		t.Errorf("FenceRedis with token %d: got %v, want an error that mentions WithBestEffort", term.Token(), err)
	}
	resignation := time.AfterFunc(50*time.Millisecond, func() { _ = term.Resign(ctx) })
	next := must(second.Campaign(ctx))
	if resignation.Stop() {
		t.Error("there are two leaders")
	}
	require.NoError(t, next.Resign(ctx))
}

// testReadLocks checks that two readers share a lock, and exclude redsync until both have released it.
func (b *bestEffortFixture) testReadLocks(ctx context.Context, t *testing.T) {
	const name = namePrefix + "shared"
	first, err := b.fromClient.TryRLock(ctx, name)
	if b.deniesLibraryKeys {
		require.ErrorContains(t, err, "the ACL user needs")
		require.NoError(t, b.newMutex(name).TryLock()) // The failed reader has left nothing behind.
		return
	}
	require.NoError(t, err)
	second := must(b.fromURL.TryRLock(ctx, name))
	require.NoError(t, second.Extend(ctx))
	require.NoError(t, first.Unlock(ctx))
	if b.newMutex(name).TryLock() == nil {
		t.Error("redsync acquired a lock that a reader holds")
	}
	require.NoError(t, second.Unlock(ctx))
	require.NoError(t, b.newMutex(name).TryLock())
}

// testSemaphore checks that a fourth caller must wait for one of three permits. Where semaphores are unsupported, the
// error must give the reason.
func (b *bestEffortFixture) testSemaphore(ctx context.Context, t *testing.T) {
	const name = namePrefix + "pool"
	if b.placement == keyspace.ByProxy {
		_, err := b.fromURL.Semaphore(name, 3).Acquire(ctx)
		require.ErrorContains(t, err, "proxy")
		return
	}
	if b.deniesLibraryKeys {
		// A free permit needs only its own key. The search after a wrong guess needs the library's keys.
		const permits = 101
		semaphore := b.fromURL.Semaphore(name, permits)
		for range permits {
			defer must(semaphore.TryAcquire(ctx)).Unlock(ctx)
		}
		_, err := semaphore.Acquire(ctx)
		require.ErrorContains(t, err, "the ACL user needs")
		return
	}
	var permits []*redlock.Lock
	for range 3 {
		permit := must(b.fromClient.Semaphore(name, 3).TryAcquire(ctx))
		defer permit.Unlock(ctx)
		permits = append(permits, permit)
	}
	other := b.fromURL.Semaphore(name, 3)
	_, err := other.TryAcquire(ctx)
	require.ErrorIs(t, err, redlock.ErrHeld)
	time.AfterFunc(50*time.Millisecond, func() { _ = permits[1].Unlock(ctx) })
	require.NoError(t, must(other.Acquire(ctx)).Unlock(ctx))
}

// testMultiLocks checks that a multi-lock either acquires all of its names, or acquires none and gives the reason.
func (b *bestEffortFixture) testMultiLocks(ctx context.Context, t *testing.T) {
	tagged := []string{namePrefix + "{set}a", namePrefix + "{set}b"}
	for _, names := range [][]string{tagged, namesOnAllShards("member")} {
		set, err := multilock.New(b.fromURL, names...).Lock(ctx)
		switch {
		case b.placement == keyspace.ByProxy:
			require.ErrorContains(t, err, "proxy")
		case b.placement == keyspace.ByHashTag && len(names) > len(tagged):
			require.ErrorContains(t, err, "common {tag}")
		default:
			require.NoError(t, err)
			defer set.Unlock(ctx)
		}
		for _, name := range names {
			if isFree := b.newMutex(name).TryLock() == nil; isFree == (set != nil) {
				t.Errorf("the multi-lock returned %v, but redsync acquired %s: %t", err, name, isFree)
			}
		}
	}
}

// testDefaultOptionsAreRejected checks that the error without best effort offers both remedies: fixing the deployment,
// or using WithBestEffort at the risk of two clients holding a lock.
func (b *bestEffortFixture) testDefaultOptionsAreRejected(ctx context.Context, t *testing.T) {
	guarded, err := redlock.New([]redis.UniversalClient{b.client})
	if err == nil {
		defer guarded.Close()
	}
	// If the server may recover, the error comes from Lock instead of New. A cache's evictions show up only during its
	// first quarantine.
	for err == nil || !strings.Contains(err.Error(), b.wantRemedy) && guarded != nil && ctx.Err() == nil {
		if b.forceEviction != nil {
			b.forceEviction()
		}
		_, err = guarded.Lock(ctx, namePrefix+"guarded", redlock.Wait(100*time.Millisecond))
		if err == nil {
			t.Fatal("a Locker with default options acquired a lock")
		}
	}
	require.ErrorContains(t, err, b.wantRemedy, "WithBestEffort", "two clients")
}

// failOnPanic turns a panic from must into a test failure. A panic would leave the servers of other tests running.
func failOnPanic(t *testing.T) {
	if err := recover(); err != nil {
		t.Error(err)
	}
}
