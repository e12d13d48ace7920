// Package redlock_test verifies the main guarantees described in the README. The tests run on five real servers, or
// on embedded nodes if redis-server is not installed.
package redlock_test

import (
	"bytes"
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
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var ctx = context.Background()

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "5") // These tests mostly wait. The command line can still choose another number.
	m.Run()
}

const (
	// longTTL allows for a long node timeout, so that the tests pass on a loaded machine.
	longTTL = time.Minute
	// shortTTL is for the tests that wait for the TTL to pass.
	shortTTL = 6 * time.Second
	// hangTimeout only stops a test that hangs.
	hangTimeout = 30 * time.Second
)

// startFleet starts and bootstraps five independent masters. It returns them with a function that opens a new Locker.
func startFleet(t *testing.T) (*redlocktest.Fleet, func(...redlock.Option) *redlock.Locker) {
	t.Parallel()
	opts := []redlocktest.Option{redlocktest.Tapped()}
	if redlocktest.HasServer() {
		opts = append(opts, redlocktest.Processes())
	}
	fleet := redlocktest.New(t, 5, opts...)
	open := func(extra ...redlock.Option) *redlock.Locker {
		defaults := []redlock.Option{
			redlock.WithTTL(longTTL), redlock.WithMaxTTL(longTTL), redlock.WithNodeTimeout(longTTL / 3),
		}
		locker, err := redlock.Open(fleet.URLs(), append(defaults, extra...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = locker.Close() })
		return locker
	}
	require.NoError(t, open().Bootstrap(ctx)) // This is equivalent to redlock init. No locks are held yet.
	return fleet, open
}

// At most one client holds a lock at any time, even while a minority of the nodes is killed.
func TestOneHolderAtATime(t *testing.T) {
	fleet, open := startFleet(t)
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
	fleet, open := startFleet(t)
	timeout := redlock.WithNodeTimeout(2500 * time.Millisecond) // It must be less than half of the TTL.
	mine, other := open(redlock.WithTTL(shortTTL), timeout), open(timeout)
	lock, err := mine.Lock(ctx, "deploy")
	require.NoError(t, err)
	fleet.Node(3).Kill()
	fleet.Node(4).Pause()
	defer fleet.Node(4).Resume() // Otherwise Close would wait for the node.
	time.Sleep(shortTTL + time.Second)
	require.NoError(t, lock.Err())
	if _, err := other.TryLock(ctx, "deploy"); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("TryLock by another client: got %v, want ErrHeld", err)
	}
	require.NoError(t, lock.Unlock(ctx))
}

// Locks cannot be acquired without a quorum, and the error identifies the nodes that failed.
func TestNoQuorum(t *testing.T) {
	fleet, open := startFleet(t)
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
			fleet, open := startFleet(t)
			lock, err := tryLockWhileKilling(t, open(), "deploy", fleet, 2, point)
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(ctx, hangTimeout)
			defer cancel()
			if _, err := open().TryLock(ctx, "deploy"); !errors.Is(err, redlock.ErrHeld) || ctx.Err() != nil {
				t.Errorf("TryLock by another client: got %v, want ErrHeld before the deadline", err)
			}
			require.NoError(t, lock.Unlock(ctx))
		})
	}
}

// Three nodes are killed after they have granted a lock, but before they reply. The call fails, and removes its keys
// from the other two nodes.
func TestAcquisitionFailsWithKilledMajority(t *testing.T) {
	fleet, open := startFleet(t)
	_, err := tryLockWhileKilling(t, open(), "deploy", fleet, 3, redlocktest.BeforeReply)
	if !errors.Is(err, redlock.ErrNoQuorum) {
		t.Fatalf("got %v, want ErrNoQuorum", err)
	}
	// The wait is shorter than the TTL, so the keys cannot disappear by expiring.
	require.Eventually(t, hangTimeout, "the remaining nodes no longer have the lock", func() bool {
		return isMissing(fleet.Node(3), "deploy") && isMissing(fleet.Node(4), "deploy")
	})
}

func isMissing(n *redlocktest.Node, key string) bool {
	return errors.Is(n.Client().Get(ctx, key).Err(), redis.Nil)
}

// tryLockWhileKilling calls TryLock, and kills the first count nodes when their requests have reached the given point.
// The other nodes grant the lock before that, but reply only afterwards, so the call cannot finish earlier.
func tryLockWhileKilling(
	t *testing.T, locker *redlock.Locker, name string, fleet *redlocktest.Fleet, count int, point redlocktest.Point,
) (lock *redlock.Lock, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	paused, resume := context.WithCancel(ctx)
	defer resume()
	var arrivals atomic.Int32
	pause := func() {
		arrivals.Add(1)
		<-paused.Done()
	}
	victims, survivors := fleet.Nodes()[:count], fleet.Nodes()[count:]
	for _, n := range victims {
		onAcquire(n, point, pause)
	}
	for _, n := range survivors {
		onAcquire(n, redlocktest.BeforeReply, pause)
	}

	var call sync.WaitGroup
	call.Go(func() { lock, err = locker.TryLock(ctx, name) })
	require.Eventually(t, hangTimeout, "all five requests are paused", func() bool { return arrivals.Load() >= 5 })
	for i, n := range fleet.Nodes() {
		hasExecuted := i >= count || point == redlocktest.BeforeReply
		require.Equal(t, n.Addr()+" has the lock", !isMissing(n, name), hasExecuted)
	}
	for _, n := range victims {
		n.Kill()
	}
	resume()
	call.Wait()
	require.Equal(t, "TryLock has returned before its deadline", ctx.Err(), nil)
	return lock, err
}

// onAcquire calls action when an acquire request for a node reaches the given point. The request continues after
// action returns.
func onAcquire(n *redlocktest.Node, point redlocktest.Point, action func()) {
	n.Tap(func(command redlocktest.Command) redlocktest.Action {
		op, _, isRecognised := wire.ValuesInCommand(command.Args())
		// A new server does not know the script yet. It executes nothing, and the client repeats the request.
		lacksScript := bytes.HasPrefix(command.Reply(), []byte("-NOSCRIPT"))
		if isRecognised && op == protocol.OpAcquire && command.Point == point && !lacksScript {
			action()
		}
		return redlocktest.Action{}
	})
}

// A node that restarts without its data is quarantined until the locks it lost have expired, so it cannot grant them
// to a second client.
func TestRestartedNodeDoesNotVote(t *testing.T) {
	// The long TTL avoids a renewal, which would find only two keys and lose the lock.
	fleet, open := startFleet(t)
	mine := open()
	other := open(redlock.WithNodeTimeout(time.Second)) // TryLock may retry a split vote for two node timeouts.
	lock, err := mine.Lock(ctx, "deploy")
	require.NoError(t, err)
	_, err = mine.Inspect(ctx, "deploy") // Inspect waits for all nodes, whereas Lock waits only for a majority.
	require.NoError(t, err)
	// Leave the lock only on nodes 0 to 2, as if the other requests had been lost.
	for _, n := range fleet.Nodes()[3:] {
		require.NoError(t, n.Client().Del(ctx, "deploy").Err())
	}
	require.NoError(t, fleet.Node(2).RestartEmpty())
	for range 5 {
		if second, err := other.TryLock(ctx, "deploy"); err == nil {
			t.Fatalf("two holders: %d and %d", lock.Token(), second.Token())
		}
	}
}

// Fencing tokens increase with every acquisition of a lock, so a data store can reject stale writes.
func TestTokensRise(t *testing.T) {
	fleet, open := startFleet(t)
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
	fleet, open := startFleet(t)
	lock, err := open(redlock.WithTTL(shortTTL), redlock.WithNodeTimeout(time.Second)).Lock(ctx, "deploy")
	require.NoError(t, err)
	for _, n := range fleet.Nodes() {
		n.Cut()
		defer n.Mend() // Otherwise Close would wait for the node.
	}
	<-lock.Context().Done()
	if now := time.Now(); context.Cause(lock.Context()) != redlock.ErrLost || lock.Until().After(now) {
		t.Errorf("%v, and Until is %v ahead", context.Cause(lock.Context()), lock.Until().Sub(now))
	}
	if _, ok := errors.AsType[*redlock.NodeError](lock.Reason()); !ok {
		t.Errorf("got the reason %v, want a NodeError", lock.Reason())
	}
}

// Close asks the holder to stop, but only Unlock frees the lock.
func TestCloseWaitsForUnlock(t *testing.T) {
	_, open := startFleet(t)
	locker := open()
	lock, err := locker.Lock(ctx, "deploy")
	require.NoError(t, err)
	deadline, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	closed := make(chan error)
	go func() { closed <- locker.Shutdown(deadline) }()
	<-lock.Context().Done()
	_, err = open().TryLock(ctx, "deploy")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, lock.Unlock(ctx))
	require.NoError(t, <-closed)
}

// Waiters are notified when the lock is released, and Fair serves them in arrival order.
func TestWaitersAreServedInOrder(t *testing.T) {
	fleet, open := startFleet(t)
	lock, err := open().Lock(ctx, "report")
	require.NoError(t, err)
	got := make(chan int, 3)
	var waiters sync.WaitGroup
	t.Cleanup(waiters.Wait)
	for i := range 3 {
		locker := open()
		waiters.Go(func() {
			lock, err := locker.Lock(ctx, "report", redlock.Fair())
			if err != nil {
				t.Error(err)
			}
			got <- i
			_ = lock.Unlock(ctx)
		})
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
	_, open := startFleet(t)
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
	_, open := startFleet(t)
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
	_, open := startFleet(t)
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
