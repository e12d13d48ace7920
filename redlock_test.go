// Package redlock_test verifies the main guarantees described in the README. The tests run on five real servers, or
// on embedded nodes if redis-server is not installed.
package redlock_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var ctx = context.Background()

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "5") // These tests mostly wait. The command line can still choose another number.
	m.Run()
}

// defaultTTL is the library's default. Only tests that wait for the TTL to pass use shortTTL.
const (
	defaultTTL = 10 * time.Second
	shortTTL   = 4 * time.Second
)

// startFleet starts and bootstraps five independent masters. It returns them with a function that opens a new Locker.
func startFleet(t *testing.T, ttl time.Duration) (*redlocktest.Fleet, func(...redlock.Option) *redlock.Locker) {
	t.Parallel()
	opts := []redlocktest.Option{redlocktest.Tapped()}
	if redlocktest.HasServer() {
		opts = append(opts, redlocktest.Processes())
	}
	fleet := redlocktest.New(t, 5, opts...)
	open := func(extra ...redlock.Option) *redlock.Locker {
		// Use a generous node timeout so that the tests pass on a loaded machine.
		locker, err := redlock.Open(fleet.URLs(), append([]redlock.Option{redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl / 4)}, extra...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = locker.Close() })
		return locker
	}
	operator := open()
	for tries := 1; ; tries++ {
		err := operator.Bootstrap(ctx) // This is equivalent to redlock init. No locks are held yet.
		if err == nil {
			return fleet, open
		}
		if tries == 20 {
			t.Fatal(err)
		}
	}
}

// At most one client holds a lock at any time, even while a minority of the nodes is killed.
func TestOneHolderAtATime(t *testing.T) {
	fleet, open := startFleet(t, defaultTTL)
	var holders, maxHolders, done atomic.Int32
	var maxMu sync.Mutex // It makes the Load and Store of maxHolders one step.
	var wg sync.WaitGroup
	for range 3 {
		locker := open()
		for range 4 {
			wg.Go(func() {
				for range 5 {
					err := locker.Do(ctx, "orders/42", func(context.Context, *redlock.Lock) error {
						maxMu.Lock()
						maxHolders.Store(max(maxHolders.Load(), holders.Add(1)))
						maxMu.Unlock()
						time.Sleep(time.Millisecond)
						holders.Add(-1)
						done.Add(1)
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	fleet.Node(0).Kill()
	fleet.Node(1).Kill()
	wg.Wait()
	if maxHolders.Load() != 1 || done.Load() != 60 {
		t.Errorf("got %d concurrent holders and %d completed calls, want 1 and 60", maxHolders.Load(), done.Load())
	}
}

// A held lock is still renewed after a minority of the nodes fails, and other clients receive ErrHeld.
func TestSurvivesAMinority(t *testing.T) {
	fleet, open := startFleet(t, shortTTL)
	lock, err := open().Lock(ctx, "deploy")
	require.NoError(t, err)
	fleet.Node(3).Kill()
	fleet.Node(4).Pause()
	time.Sleep(shortTTL + time.Second)
	require.NoError(t, lock.Err())
	if _, err := open().TryLock(ctx, "deploy"); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("TryLock by another client: got %v, want ErrHeld", err)
	}
	require.NoError(t, lock.Unlock(ctx))
}

// Locks cannot be acquired without a quorum, and the error identifies the nodes that failed.
func TestNoQuorum(t *testing.T) {
	fleet, open := startFleet(t, defaultTTL)
	locker := open()
	for i := range 3 {
		fleet.Node(i).Kill()
	}
	_, err := locker.TryLock(ctx, "deploy")
	var nodeErr *redlock.NodeError
	if !errors.Is(err, redlock.ErrNoQuorum) || !errors.As(err, &nodeErr) {
		t.Errorf("got %v, want ErrNoQuorum with a NodeError", err)
	}
}

// Two nodes are killed during an acquisition, just before or just after they grant the lock. The other three nodes
// are a quorum, so the call succeeds and excludes other clients.
func TestAcquisitionSurvivesKilledMinority(t *testing.T) {
	t.Parallel()
	for _, point := range []redlocktest.Point{redlocktest.BeforeSend, redlocktest.BeforeReply} {
		t.Run(point.String(), func(t *testing.T) {
			fleet, open := startFleet(t, defaultTTL)
			mine, other := open(), open()
			killDuringAcquisition(fleet, 2, point)
			lock, err := mine.Lock(ctx, "deploy")
			require.NoError(t, err)
			if _, err := other.TryLock(ctx, "deploy"); !errors.Is(err, redlock.ErrHeld) {
				t.Errorf("TryLock by another client: got %v, want ErrHeld", err)
			}
			require.NoError(t, lock.Unlock(ctx))
		})
	}
}

// Three nodes are killed after they have granted a lock, but before they reply. The call fails, and removes its keys
// from the other two nodes.
func TestAcquisitionFailsWithKilledMajority(t *testing.T) {
	fleet, open := startFleet(t, time.Minute) // The keys must not disappear by expiring.
	locker := open(redlock.WithNodeTimeout(defaultTTL / 4))
	killDuringAcquisition(fleet, 3, redlocktest.BeforeReply)
	if _, err := locker.TryLock(ctx, "deploy"); !errors.Is(err, redlock.ErrNoQuorum) {
		t.Fatalf("got %v, want ErrNoQuorum", err)
	}
	for _, n := range fleet.Nodes()[3:] {
		require.Eventually(t, 30*time.Second, n.Addr()+" no longer has the lock", func() bool {
			return errors.Is(n.Client().Get(ctx, "deploy").Err(), redis.Nil)
		})
	}
}

// killDuringAcquisition kills the first count nodes when an acquire request reaches the given point. The other nodes
// delay their replies until then, so that the acquisition cannot finish earlier. The killed nodes in turn wait until
// the others have executed the request, so that it cannot be abandoned before it is sent.
func killDuringAcquisition(fleet *redlocktest.Fleet, count int, point redlocktest.Point) {
	var executed, killed sync.WaitGroup
	executed.Add(len(fleet.Nodes()) - count)
	killed.Add(count)
	for _, n := range fleet.Nodes()[:count] {
		onFirstAcquire(n, point, func() {
			executed.Wait()
			n.Kill()
			killed.Done()
		})
	}
	for _, n := range fleet.Nodes()[count:] {
		onFirstAcquire(n, redlocktest.BeforeReply, func() {
			executed.Done()
			killed.Wait()
		})
	}
}

// onFirstAcquire calls action when the first acquire request for a node reaches the given point. The request continues
// after action returns.
func onFirstAcquire(n *redlocktest.Node, point redlocktest.Point, action func()) {
	actOnce := sync.OnceFunc(action)
	n.Tap(func(command redlocktest.Command) redlocktest.Action {
		op, _, isRecognised := node.Recognise(command.Args())
		if isRecognised && op == node.Acquire && command.Point == point {
			actOnce()
		}
		return redlocktest.Action{}
	})
}

// A node that restarts without its data is quarantined until the locks it lost have expired, so it cannot grant them
// to a second client.
func TestRestartedNodeDoesNotVote(t *testing.T) {
	// The long TTL avoids a renewal, which would find only two keys and lose the lock.
	fleet, open := startFleet(t, time.Minute)
	shortTimeout := redlock.WithNodeTimeout(time.Second)
	mine, other := open(shortTimeout), open(shortTimeout)
	fleet.Node(3).Cut()
	fleet.Node(4).Cut()
	lock, err := mine.Lock(ctx, "deploy") // Only nodes 0 to 2 grant the lock.
	require.NoError(t, err)
	fleet.Node(3).Mend()
	fleet.Node(4).Mend()
	require.NoError(t, fleet.Node(2).RestartEmpty())
	for range 5 {
		if second, err := other.TryLock(ctx, "deploy"); err == nil {
			t.Fatalf("two holders: %d and %d", lock.Token(), second.Token())
		}
	}
	require.NoError(t, lock.Unlock(ctx))
}

// Fencing tokens increase with every acquisition of a lock, so a data store can reject stale writes.
func TestTokensRise(t *testing.T) {
	fleet, open := startFleet(t, defaultTTL)
	lockers := []*redlock.Locker{open(), open()}
	var last uint64
	for i := range 20 {
		if i == 10 {
			fleet.Node(0).Kill()
		}
		lock, err := lockers[i%2].Lock(ctx, "invoice")
		require.NoError(t, err)
		if lock.Token() <= last {
			t.Errorf("token %d after %d", lock.Token(), last)
		}
		last = lock.Token()
		require.NoError(t, lock.Unlock(ctx))
	}
}

// A holder that is partitioned from the nodes detects the loss by its Until deadline, before another client can acquire
// the lock. Reason reports the cause.
func TestLossIsSignalledInTime(t *testing.T) {
	fleet, open := startFleet(t, shortTTL)
	lock, err := open().Lock(ctx, "deploy")
	require.NoError(t, err)
	for _, n := range fleet.Nodes() {
		n.Cut()
	}
	<-lock.Context().Done()
	if now := time.Now(); context.Cause(lock.Context()) != redlock.ErrLost || lock.Until().After(now) {
		t.Errorf("%v, and Until is %v ahead", context.Cause(lock.Context()), lock.Until().Sub(now))
	}
	var nodeErr *redlock.NodeError
	if !errors.As(lock.Reason(), &nodeErr) {
		t.Errorf("got the reason %v, want a NodeError", lock.Reason())
	}
}

// Waiters are notified when the lock is released, and Fair serves them in arrival order.
func TestWaitersAreServedInOrder(t *testing.T) {
	fleet, open := startFleet(t, defaultTTL)
	lock, err := open().Lock(ctx, "report")
	require.NoError(t, err)
	got := make(chan int, 3)
	for i := range 3 {
		locker := open()
		go func() {
			lock, err := locker.Lock(ctx, "report", redlock.Fair())
			if err != nil {
				t.Error(err)
			}
			got <- i
			_ = lock.Unlock(ctx)
		}()
		waitForQueuedWaiters(t, fleet, "report", i+1)
	}
	require.NoError(t, lock.Unlock(ctx))
	for i := range 3 {
		if next := <-got; next != i {
			t.Errorf("waiter %d was served at position %d", next, i)
		}
	}
}

// waitForQueuedWaiters blocks until every node has at least count waiters queued for the named lock.
func waitForQueuedWaiters(t *testing.T, fleet *redlocktest.Fleet, name string, count int) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for _, n := range fleet.Nodes() {
		require.Eventually(t, time.Until(deadline), fmt.Sprintf("%s has %d waiters", n.Addr(), count), func() bool {
			return n.Client().ZCount(ctx, keyspace.Queue(name), "0", "+inf").Val() >= int64(count)
		})
	}
}

// A shared lock admits multiple readers and excludes writers. A writer can downgrade without releasing the lock.
func TestReadersShare(t *testing.T) {
	_, open := startFleet(t, defaultTTL)
	a, b := open(), open()
	writer, err := a.Lock(ctx, "config")
	require.NoError(t, err)
	require.NoError(t, writer.Downgrade(ctx))
	reader, err := b.RLock(ctx, "config")
	require.NoError(t, err)
	if _, err := b.TryLock(ctx, "config"); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("TryLock while readers hold the lock: got %v, want ErrHeld", err)
	}
	require.NoError(t, writer.Unlock(ctx))
	require.NoError(t, reader.Unlock(ctx))
}

// A semaphore never has more holders than permits.
func TestPermits(t *testing.T) {
	_, open := startFleet(t, defaultTTL)
	gpu := open().Semaphore("gpu", 2)
	first, err := gpu.Acquire(ctx)
	require.NoError(t, err)
	second, err := open().Semaphore("gpu", 2).Acquire(ctx)
	require.NoError(t, err)
	if _, err := gpu.TryAcquire(ctx); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("third TryAcquire: got %v, want ErrHeld", err)
	}
	require.NoError(t, first.Unlock(ctx))
	third, err := gpu.Acquire(ctx)
	require.NoError(t, err)
	require.NoError(t, second.Unlock(ctx))
	require.NoError(t, third.Unlock(ctx))
}

// A multi-lock acquires either all of its locks or none, regardless of the order in which they are listed.
func TestMultiLocksAreAllOrNone(t *testing.T) {
	_, open := startFleet(t, defaultTTL)
	locker := open()
	both, err := multilock.New(locker, "alice", "bob").Lock(ctx)
	require.NoError(t, err)
	if _, err := multilock.New(open(), "carol", "bob").TryLock(ctx); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("overlapping multi-lock: got %v, want ErrHeld", err)
	}
	carol, err := locker.TryLock(ctx, "carol") // The failed attempt left nothing locked.
	require.NoError(t, err)
	require.NoError(t, both.Unlock(ctx))
	require.NoError(t, carol.Unlock(ctx))
}
