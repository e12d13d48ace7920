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
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// hangTimeout only catches a hang.
const hangTimeout = 20 * time.Second

// With best effort this library works wherever redsync does, and the two exclude each other there.
func TestBestEffortBesideRedsync(t *testing.T) {
	for name, start := range setUps {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			defer failOnPanic(t)
			s := start(t)
			defer s.client.Close()
			b := &bestEffortTest{setUp: s, rival: redsync.New(goredis.NewPool(s.client))}
			b.fromClient = must(redlock.NewUniversal(s.client, redlock.WithBestEffort()))
			defer b.fromClient.Close()
			if s.url == "" {
				b.fromURL = must(redlock.NewUniversal(s.client, redlock.WithBestEffort()))
			} else {
				b.fromURL = must(redlock.Open([]string{s.url + "?guard=best-effort"}))
			}
			defer b.fromURL.Close()

			b.run(t, "excludes redsync", b.excludesRedsync)
			b.run(t, "excludes redislock", b.excludesRedislock)
			b.run(t, "contention", b.hasOneHolderUnderContention)
			b.run(t, "renewal", b.renewsManyLocks)
			b.run(t, "loss", b.endsTheContextOfALostLock)
			b.run(t, "stored values", b.extendsAndReleasesByValue)
			b.run(t, "leader", b.electsOneLeader)
			b.run(t, "readers", b.sharesAmongReaders)
			b.run(t, "permits", b.limitsPermits)
			b.run(t, "sets", b.takesSetsOrSaysWhyNot)
			if b.refusal != "" {
				b.run(t, "default options", b.refusalNamesBothWaysOut)
			}
		})
	}
}

// bestEffortTest has two Lockers and redsync on one set-up.
type bestEffortTest struct {
	setUp
	fromClient *redlock.Locker
	fromURL    *redlock.Locker
	rival      *redsync.Redsync
}

func (b *bestEffortTest) run(t *testing.T, name string, check func(context.Context, *testing.T)) {
	t.Run(name, func(t *testing.T) {
		defer failOnPanic(t)
		if b.churn != nil {
			b.churn()
		}
		ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
		defer cancel()
		check(ctx, t)
	})
}

// manyNames returns so many names that each server of a set-up has some. The first have braces that are no hash tag.
func manyNames(topic string) []string {
	names := []string{namePrefix + "}" + topic, namePrefix + "{}{" + topic + "}", namePrefix + "{" + topic + "}"}
	for i := range 12 {
		names = append(names, namePrefix+topic+strconv.Itoa(i))
	}
	return names
}

func (b *bestEffortTest) newMutex(name string) *redsync.Mutex {
	return b.rival.NewMutex(name, redsync.WithExpiry(time.Minute), patient, redsync.WithRetryDelay(5*time.Millisecond))
}

func (b *bestEffortTest) excludesRedsync(_ context.Context, t *testing.T) {
	for _, name := range manyNames("redsync") {
		bothWays(t, b.fromClient, b.newMutex(name))
		bothWays(t, b.fromURL, b.newMutex(name))
	}
}

func (b *bestEffortTest) excludesRedislock(ctx context.Context, t *testing.T) {
	for _, name := range manyNames("redislock") {
		ours := must(b.fromURL.TryLock(ctx, name))
		if _, err := redislock.Obtain(ctx, b.client, name, time.Minute, nil); !errors.Is(err, redislock.ErrNotObtained) {
			t.Errorf("redislock beside our lock on %s: %v", name, err)
		}
		mustSucceed(t, ours.Unlock(ctx))
		theirs := must(redislock.Obtain(ctx, b.client, name, time.Minute, nil))
		_, err := b.fromURL.TryLock(ctx, name)
		mustMatch(t, err, redlock.ErrHeld)
		mustSucceed(t, theirs.Release(ctx))
	}
}

func (b *bestEffortTest) hasOneHolderUnderContention(ctx context.Context, t *testing.T) {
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

// renewsManyLocks takes its locks at once, so that their requests would share commands if the Locker allowed that.
func (b *bestEffortTest) renewsManyLocks(ctx context.Context, t *testing.T) {
	var holders sync.WaitGroup
	for _, name := range manyNames("renewed") {
		holders.Go(func() {
			err := b.fromURL.Do(ctx, name, func(ctx context.Context, k *redlock.Lock) error {
				for first := k.Until(); k.Until().Equal(first) && ctx.Err() == nil; {
					time.Sleep(20 * time.Millisecond)
				}
				if b.newMutex(name).TryLock() == nil {
					return errors.New("redsync has it too")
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

func (b *bestEffortTest) endsTheContextOfALostLock(ctx context.Context, t *testing.T) {
	k := must(b.fromURL.TryLock(ctx, namePrefix+"lost"))
	must(b.client.Del(ctx, k.Name()).Result())
	mustMatch(t, k.Extend(ctx), redlock.ErrLost)
	<-k.Context().Done()
	mustMatch(t, context.Cause(k.Context()), redlock.ErrLost)
}

func (b *bestEffortTest) extendsAndReleasesByValue(ctx context.Context, t *testing.T) {
	for _, name := range manyNames("stored") {
		theirs := b.newMutex(name)
		mustSucceed(t, theirs.LockContext(ctx))
		b.extendAndRelease(ctx, t, name, theirs.Value())
		ours := must(b.fromClient.TryLock(ctx, name, redlock.Lease(time.Minute)))
		b.extendAndRelease(ctx, t, name, must(ours.Detach()))
	}
}

func (b *bestEffortTest) extendAndRelease(ctx context.Context, t *testing.T, name, value string) {
	must(b.fromURL.Extend(ctx, name, value, time.Hour))
	if left := must(b.client.PTTL(ctx, name).Result()); left <= time.Minute {
		t.Errorf("%s has %v left", name, left)
	}
	mustSucceed(t, b.fromURL.Release(ctx, name, value))
	mustMatch(t, b.fromURL.Release(ctx, name, value), redlock.ErrLost)
	_, err := b.fromURL.Extend(ctx, name, value, time.Hour)
	mustMatch(t, err, redlock.ErrLost)
}

func (b *bestEffortTest) electsOneLeader(ctx context.Context, t *testing.T) {
	const office = namePrefix + "office"
	term := must(leader.New(b.fromClient, office, "first").Campaign(ctx))
	second := leader.New(b.fromURL, office, "second")
	if identity := must(second.Leader(ctx)); identity != "first" {
		t.Errorf("the leader is %q", identity)
	}
	err := leader.FenceRedis(ctx, b.client, namePrefix+"{fence}", term.Token(), "SET", namePrefix+"{fence}:at", 1).Err()
	if err == nil || !strings.Contains(err.Error(), "WithBestEffort") {
		t.Errorf("the fence says %v of the token %d", err, term.Token())
	}
	resignation := time.AfterFunc(50*time.Millisecond, func() { _ = term.Resign(ctx) })
	next := must(second.Campaign(ctx))
	if resignation.Stop() {
		t.Error("there are two leaders")
	}
	mustSucceed(t, next.Resign(ctx))
}

func (b *bestEffortTest) sharesAmongReaders(ctx context.Context, t *testing.T) {
	const name = namePrefix + "shared"
	first, err := b.fromClient.TryRLock(ctx, name)
	if b.deniesLibraryKeys {
		mustSay(t, err, "the ACL user needs")
		mustSucceed(t, b.newMutex(name).TryLock()) // The failed reader has left nothing behind.
		return
	}
	mustSucceed(t, err)
	second := must(b.fromURL.TryRLock(ctx, name))
	mustSucceed(t, second.Extend(ctx))
	mustSucceed(t, first.Unlock(ctx))
	if b.newMutex(name).TryLock() == nil {
		t.Error("redsync has got a name that has a reader")
	}
	mustSucceed(t, second.Unlock(ctx))
	mustSucceed(t, b.newMutex(name).TryLock())
}

func (b *bestEffortTest) limitsPermits(ctx context.Context, t *testing.T) {
	const name = namePrefix + "pool"
	if b.placement == keyspace.ByProxy {
		_, err := b.fromURL.Semaphore(name, 3).Acquire(ctx)
		mustSay(t, err, "proxy")
		return
	}
	if b.deniesLibraryKeys {
		_, err := b.fromURL.Semaphore(name, 3).Acquire(ctx)
		mustSay(t, err, "the ACL user needs")
		return
	}
	var permits []*redlock.Lock
	for range 3 {
		permits = append(permits, must(b.fromClient.Semaphore(name, 3).TryAcquire(ctx)))
	}
	other := b.fromURL.Semaphore(name, 3)
	_, err := other.TryAcquire(ctx)
	mustMatch(t, err, redlock.ErrHeld)
	time.AfterFunc(50*time.Millisecond, func() { _ = permits[1].Unlock(ctx) })
	must(other.Acquire(ctx))
}

func (b *bestEffortTest) takesSetsOrSaysWhyNot(ctx context.Context, t *testing.T) {
	tagged := []string{namePrefix + "{set}a", namePrefix + "{set}b"}
	for _, names := range [][]string{tagged, manyNames("member")} {
		set, err := multilock.New(b.fromURL, names...).Lock(ctx)
		switch {
		case b.placement == keyspace.ByProxy:
			mustSay(t, err, "proxy")
		case b.placement == keyspace.ByHashTag && len(names) > len(tagged):
			mustSay(t, err, "common {tag}")
		default:
			mustSucceed(t, err)
		}
		for _, name := range names {
			if isFree := b.newMutex(name).TryLock() == nil; isFree == (set != nil) {
				t.Errorf("after the error %v, redsync gets %s: %t", err, name, isFree)
			}
		}
	}
}

func (b *bestEffortTest) refusalNamesBothWaysOut(ctx context.Context, t *testing.T) {
	guarded, err := redlock.New([]redis.UniversalClient{b.client})
	if err == nil {
		defer guarded.Close()
	}
	// A server that may recover is refused with each lock. A cache shows its evictions only during its first quarantine.
	for err == nil || !strings.Contains(err.Error(), b.refusal) && guarded != nil && ctx.Err() == nil {
		if b.churn != nil {
			b.churn()
		}
		_, err = guarded.Lock(ctx, namePrefix+"guarded", redlock.Wait(100*time.Millisecond))
		if err == nil {
			t.Fatal("default options have got a lock")
		}
	}
	mustSay(t, err, b.refusal)
	mustSay(t, err, "WithBestEffort")
	mustSay(t, err, "two clients")
}

// failOnPanic turns a panic of the function must into a failure. A panic would leave the servers of other tests running.
func failOnPanic(t *testing.T) {
	if err := recover(); err != nil {
		t.Error(err)
	}
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	mustMatch(t, err, nil)
}

func mustMatch(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func mustSay(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got the error %v, want one with %q", err, want)
	}
}
