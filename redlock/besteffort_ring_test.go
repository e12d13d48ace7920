package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// ringFixture is a best-effort Locker on a Ring. The names that begin with "a" are on shard a until they are moved, and
// all others on shard b.
type ringFixture struct {
	*redlock.Locker
	ring    *redis.Ring
	a, b    *redlocktest.Node
	isMoved atomic.Bool
	// isRemoved says that the Locker has closed.
	isRemoved atomic.Bool

	mu sync.Mutex
	// statuses has the kind of each NodeDown and NodeUp.
	statuses []redlock.EventKind
}

// Get implements redis.ConsistentHash.
func (s *ringFixture) Get(key string) string {
	if strings.HasPrefix(key, "a") && !s.isMoved.Load() {
		return "a"
	}
	return "b"
}

func (s *ringFixture) observe(_ context.Context, event redlock.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if event.Kind == redlock.NodeRemoved {
		s.isRemoved.Store(true)
	}
	if event.Kind == redlock.NodeDown || event.Kind == redlock.NodeUp {
		s.statuses = append(s.statuses, event.Kind)
	}
}

func (s *ringFixture) assertStatusEvents(t *testing.T, count int, last redlock.EventKind) {
	t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.statuses) != count || s.statuses[count-1] != last {
		t.Errorf("got the events %v, want %d that end with %v", s.statuses, count, last)
	}
}

func (s *ringFixture) mustLock(t *testing.T, name string) *redlock.Lock {
	t.Helper()
	lock, err := s.TryLock(t.Context(), name)
	if err != nil {
		t.Fatalf("TryLock(%q): %v", name, err)
	}
	return lock
}

func onTwoShards(t *testing.T, test func(*testing.T, *ringFixture)) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 2, redlocktest.Piped())
		s := &ringFixture{a: fleet.Node(0), b: fleet.Node(1)}
		nodeAt := map[string]*redlocktest.Node{"127.0.0.1:1": s.a, "127.0.0.1:2": s.b}
		s.ring = redis.NewRing(&redis.RingOptions{
			Addrs: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"},
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				return nodeAt[addr].Options().Dialer(ctx, network, addr)
			},
			NewConsistentHash:  func([]string) redis.ConsistentHash { return s },
			HeartbeatFrequency: time.Hour,
		})
		var err error
		s.Locker, err = redlock.NewUniversal(s.ring, redlock.WithBestEffort(), redlock.WithObserver(s.observe))
		if err != nil {
			t.Fatal(err)
		}
		defer time.Sleep(time.Minute) // go-redis needs some time to give up on an unresponsive shard.
		defer s.ring.Close()
		defer func() {
			if s.Locker != nil {
				_ = s.Close()
			}
		}()
		test(t, s)
	})
}

// A name's first letter selects its shard. The outage of shard a causes one NodeDown and then one NodeUp event.
func TestUnresponsiveShardDelaysOnlyItsOwnNames(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		held := s.mustLock(t, "b-held")
		s.mustLock(t, "a-held")
		s.a.Pause()
		for range 30 {
			go func() { _, _ = s.TryLock(t.Context(), "a") }()
			time.Sleep(time.Second)
			began := time.Now()
			if err := s.mustLock(t, "b").Unlock(t.Context()); err != nil || time.Since(began) > 0 {
				t.Fatalf("the healthy shard took %v, and Unlock returned %v", time.Since(began), err)
			}
		}
		if err := held.Err(); err != nil {
			t.Errorf("the lock on the healthy shard: %v", err)
		}
		s.assertStatusEvents(t, 1, redlock.NodeDown)
		s.a.Resume()
		time.Sleep(10 * time.Second)
		s.mustLock(t, "a-again")
		s.assertStatusEvents(t, 2, redlock.NodeUp)
	})
}

func TestUnresponsiveShardDoesNotHoldBackRenewals(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		// The renewals of the unresponsive shard are more than the backlog keeps in flight.
		var silent []*redlock.Lock
		for i := range 300 {
			silent = append(silent, s.mustLock(t, fmt.Sprint("a", i)))
		}
		defer runtime.KeepAlive(silent) // A lock that has become garbage is not renewed.
		time.Sleep(500 * time.Millisecond)
		healthy := s.mustLock(t, "b")
		s.a.Pause()
		time.Sleep(4 * time.Second)
		if left := time.Until(healthy.Until()); left < 7*time.Second {
			t.Errorf("the lock on the healthy shard was not renewed: it has %v left", left)
		}
	})
}

func TestStallOfAShardIsWaitedOut(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		s.a.Pause()
		time.AfterFunc(time.Second, s.a.Resume)
		s.mustLock(t, "a")
	})
}

// The unanswered acquire is repeated (R6), and then reaches the key's new shard. Setting isMoved routes all names to
// shard b. The last call succeeds only if no key is left there.
func TestReleaseFollowsItsAcquireToAnotherShard(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		s.mustLock(t, "a-first")
		s.a.Pause()
		time.AfterFunc(100*time.Millisecond, func() { s.isMoved.Store(true) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.TryLock(ctx, "a"); err == nil {
			t.Fatal("an unresponsive shard has granted a lock")
		}
		time.Sleep(5 * time.Second)
		s.mustLock(t, "a")
	})
}

// Setting isMoved routes the names of the failed shard a to shard b. One NodeUp event must then follow the NodeDown.
func TestReplacedShardDoesNotStayDown(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		if err := s.a.RejectLogins(); err != nil {
			t.Fatal(err)
		}
		_, _ = s.TryLock(t.Context(), "a")
		s.assertStatusEvents(t, 1, redlock.NodeDown)
		s.isMoved.Store(true)
		time.Sleep(time.Second)
		s.mustLock(t, "a")
		s.assertStatusEvents(t, 2, redlock.NodeUp)
	})
}

func TestFlushRepeatsTheReleasesOfAShard(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		n := redisnode.New(s.ring, nodeapi.Options{Timeout: time.Second, Rules: protocol.Rules{BestEffort: true}})
		defer n.Close()
		s.a.Cut()
		replied := make(chan protocol.Reply, 1)
		release := protocol.Release{Key: "a", Value: "v", RepeatFor: time.Minute}
		n.Send(release.Request(), func(reply protocol.Reply) { replied <- reply })
		<-replied
		if !n.HasPendingReleases() {
			t.Fatal("an unanswered release is not pending")
		}
		s.a.Mend()
		n.Flush(t.Context())
		if n.HasPendingReleases() {
			t.Error("the release is still pending after Flush")
		}
	})
}

// A read lock has a second key, which a hash tag keeps on the same shard. Names whose braces prevent that are rejected.
func TestReadersMustBeOnTheShardOfTheirName(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		for name, want := range map[string]error{
			"x":   nil,
			"{x}": nil,
			"a{b": nil,
			"a}b": redlock.ErrConfig,
			"{}x": redlock.ErrConfig,
		} {
			if _, err := s.TryRLock(t.Context(), name); !errors.Is(err, want) {
				t.Errorf("TryRLock(%q) returned %v, want %v", name, err, want)
			}
		}
	})
}

// slowPipelineHook is a function that is called before each pipeline, after a delay such as a busy scheduler may cause.
type slowPipelineHook func()

func (slowPipelineHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (slowPipelineHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h slowPipelineHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		time.Sleep(time.Millisecond)
		h()
		return next(ctx, cmds)
	}
}

// go-redis may panic if a pipeline begins while its Ring is being closed.
func TestNoPipelineBeginsOnARingAfterClose(t *testing.T) {
	for _, closeAfter := range []time.Duration{time.Microsecond, 10 * time.Millisecond, time.Second} {
		onTwoShards(t, func(t *testing.T, s *ringFixture) {
			synctest.Wait() // go-redis does not allow AddHook while a pipeline runs, such as one that New has begun.
			var isClosed atomic.Bool
			s.ring.AddHook(slowPipelineHook(func() {
				if isClosed.Load() {
					t.Errorf("a pipeline began after a Close at %v", closeAfter)
				}
			}))
			s.a.Pause()
			go func() { _, _ = s.Inspect(t.Context(), "a") }()
			time.Sleep(closeAfter)
			_ = s.Close()
			isClosed.Store(true)
		})
	}
}

// The Locker is never closed, so the bubble fails if a goroutine of a shard is left.
func TestShardsOfAnUnclosedLockerLeakNoGoroutines(t *testing.T) {
	use := func(t *testing.T, s *ringFixture) {
		for _, name := range []string{"a", "b"} {
			if err := s.mustLock(t, name).Unlock(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		s.a.Kill()
		_, _ = s.Inspect(t.Context(), "a")
	}
	t.Run("dropped", func(t *testing.T) {
		onTwoShards(t, func(t *testing.T, s *ringFixture) {
			use(t, s)
			s.Locker = nil
			collectGarbageAndWait()
			time.Sleep(time.Minute)
			if !s.isRemoved.Load() {
				t.Error("the Locker is still open")
			}
		})
	})
	t.Run("closed Ring", func(t *testing.T) {
		var kept *redlock.Locker
		onTwoShards(t, func(t *testing.T, s *ringFixture) {
			use(t, s)
			kept, s.Locker = s.Locker, nil
		})
		runtime.KeepAlive(kept)
	})
}

func TestDroppedLockerRepeatsTheReleasesOfAShard(t *testing.T) {
	onTwoShards(t, func(t *testing.T, s *ringFixture) {
		lock, err := s.TryLock(t.Context(), "a", redlock.Lease(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		s.a.Cut()
		_ = lock.Unlock(t.Context())
		s.Locker = nil
		collectGarbageAndWait()
		time.Sleep(time.Minute)
		s.a.ResetConnections()
		s.a.Mend()
		time.Sleep(time.Minute)
		collectGarbageAndWait()
		if left, err := s.ring.Exists(t.Context(), "a").Result(); left != 0 || err != nil || !s.isRemoved.Load() {
			t.Errorf("%d keys are left, with the error %v; the Locker is closed: %t", left, err, s.isRemoved.Load())
		}
	})
}
