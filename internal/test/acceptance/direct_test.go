package acceptance_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// lockerReadyForDirectSend returns an idle single-node Locker whose next call may be a direct send, in which the caller
// does the round trip itself instead of queueing the request for a worker.
func (t *fixture) lockerReadyForDirectSend(opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	locker := t.mustBootstrap(t.lockerFromURLs(t.URLs(), time.Hour, opts...))
	t.mustUnlock(t.mustTryAcquire(locker, "loads the scripts"))
	time.Sleep(10 * time.Millisecond)
	return locker
}

// In a direct send, the caller of an idle single-node Locker does the round trip itself instead of using a worker. A
// cancelled Lock and an early Unlock must still return well before the node timeout.
func TestCallsThatMustNotBlockOnAnUnresponsiveNode(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(*fixture, *redlock.Locker, *redlock.Lock){
		"a context that is cancelled": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(20*time.Millisecond, cancel)
			if _, err := locker.Lock(ctx, "x"); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v", err)
			}
		},
		"an early unlock": func(t *fixture, _ *redlock.Locker, held *redlock.Lock) {
			require.NoError(t, held.Unlock(context.Background()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runOnServers(t, 1, func(t *fixture) {
				locker := t.lockerReadyForDirectSend(redlock.WithNodeTimeout(endlessTimeout),
					redlock.WithMinQuarantine(time.Hour), redlock.WithEarlyUnlock())
				held := t.mustAcquireEach(locker, "held")[0]
				t.Node(0).Pause()
				defer t.Node(0).Resume()
				t.assertDoesNotHang(func() { call(t, locker, held) })
			})
		})
	}
}

// alwaysDirectClient allows direct sends on the pipes of a bubble, although the adapter allows them only on sockets.
type alwaysDirectClient struct {
	driver.Client
	directSends atomic.Int64
}

func (c *alwaysDirectClient) Connect() driver.Conn {
	return alwaysDirectConn{c.Client.Connect().(driver.DirectConn), &c.directSends}
}

type alwaysDirectConn struct {
	driver.DirectConn
	directSends *atomic.Int64
}

func (alwaysDirectConn) CanExchangeDirectly() bool { return true }

func (c alwaysDirectConn) ExchangeDirectly(
	ctx context.Context, commands [][]any, results []wire.Result, onWritten func(),
) (finish func() error) {
	c.directSends.Add(1)
	return c.DirectConn.ExchangeDirectly(ctx, commands, results, onWritten)
}

// The deadline is between the node timeout and the stall timeout, so only the context can end the wait at that time.
func TestDirectUnlockReturnsAtItsDeadline(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		const timeout = 400 * time.Millisecond
		client := &alwaysDirectClient{Client: goredis.New(t.Clients()[0], defaultNodeTimeout, 0)}
		locker := t.mustBootstrap(t.mustOpen(redlock.NewClients([]node.Client{client})))
		t.mustUnlock(t.mustTryAcquire(locker, "loads the scripts"))
		held := t.mustAcquireEach(locker, "held")[0]
		t.Node(0).Pause()
		defer t.Node(0).Resume()

		client.directSends.Store(0)
		t.assertDuration("Unlock", timeout, func() {
			t.requireErrorMatches(held.Unlock(t.timeoutCtx(timeout)), redlock.ErrNoQuorum, context.DeadlineExceeded)
		})
		require.Equal(t, "direct sends", client.directSends.Load(), 1)
	})
}

// The node is frozen during each call. A stack dump shows the direct send, which otherwise affects only the speed. The
// test is not parallel, because the dump would show the goroutines of other tests.
//
// In a direct send, the caller of an idle single-node Locker does the round trip itself instead of using a worker.
func TestCancelledDirectSendKeepsTheConnectionAndOtherLocks(test *testing.T) {
	t := startServers(test, 1)
	n := t.Node(0)
	client := redis.NewClient(&redis.Options{Addr: n.Addr()})
	defer client.Close()
	locker := t.mustBootstrap(t.mustOpen(redlock.NewUniversal(client, redlock.WithNodeTimeout(endlessTimeout),
		redlock.WithTTL(time.Hour), redlock.WithMaxTTL(time.Hour), redlock.WithMinQuarantine(time.Hour))))
	defer locker.Close()
	held := t.mustTryAcquire(locker, "held")
	countConnections := func() string {
		return client.InfoMap(t.ctx(), "stats").Item("Stats", "total_connections_received")
	}
	connections := countConnections()

	sawDirectSend := false
	stacks := make([]byte, 16<<20)
	for attempt := 0; attempt < 50 && !sawDirectSend; attempt++ {
		t.mustUnlock(t.mustTryAcquire(locker, "x"))
		time.Sleep(10 * time.Millisecond)
		n.Pause()
		ctx, cancel := context.WithCancel(t.ctx())
		time.AfterFunc(20*time.Millisecond, cancel)
		t.assertDoesNotHang(func() {
			t.requireErrorMatches(errOf(locker.Lock(ctx, "x", redlock.Wait(time.Minute))), context.Canceled)
		})
		length := runtime.Stack(stacks, true)
		sawDirectSend = strings.Contains(string(stacks[:length]), "ExchangeDirectly")
		n.Resume()
	}

	if !sawDirectSend {
		t.Error("no call was sent directly")
	}
	t.mustUnlock(t.mustTryAcquire(locker, "x"))
	t.mustUnlock(held)
	if after := countConnections(); after != connections {
		t.Errorf("the server had accepted %s connections before the cancellation, and %s afterwards", connections, after)
	}
}

// The reply that grants the lock also shows that the quarantine is over, which causes a NodeUp event. The observer
// cancels the call and blocks. Lock must still return, and leave no key behind.
//
// In a direct send, the caller of an idle single-node Locker does the round trip itself instead of using a worker.
func TestObserverDoesNotBlockTheCallerDuringADirectSend(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		var toClose atomic.Pointer[redlock.Locker]
		closed := make(chan error, 1)
		ctx, cancel := context.WithCancel(t.ctx())
		defer cancel()
		lockReturned := make(chan struct{})
		locker := t.lockerReadyForDirectSend(redlock.WithNodeTimeout(time.Second), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind != redlock.NodeUp {
				return
			}
			if locker := toClose.Swap(nil); locker != nil {
				cancel()
				select {
				case <-lockReturned:
					closed <- locker.Close()
				case <-time.After(10 * time.Second):
					closed <- errors.New("the observer has blocked a cancelled Lock")
				}
			}
		}))
		t.flush(t.Node(0))
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
		toClose.Store(locker)
		require.NoError(t, t.mustOpen(redlock.Open(t.URLs())).ForceBootstrap(t.ctx()))
		_, _ = locker.Inspect(t.ctx(), "lock:a") // A direct send must follow a batch of one request.
		time.Sleep(10 * time.Millisecond)

		t.requireErrorMatches(errOf(locker.Lock(ctx, "lock:a", redlock.Lease(time.Hour))), context.Canceled)
		close(lockReturned)
		require.Eventually(t, hangTimeout, "Close has returned", func() bool { return len(closed) > 0 })
		require.NoError(t, <-closed)
		t.waitForNoLockKeys()
	})
}

// In a direct send, the caller of an idle single-node Locker does the round trip itself instead of using a worker. Such
// calls must recover from a broken connection and a paused node, and work concurrently.
func TestDirectSendsOutlastFaults(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		ctx := context.Background()
		n := t.Node(0)
		locker := t.lockerReadyForDirectSend()

		t.runCommand(n, "client", "kill", "type", "normal")
		require.NoError(t, t.mustLock(locker.TryLock(ctx, "after a broken connection")).Unlock(ctx))

		n.Pause()
		if _, err := locker.TryLock(ctx, "unanswered"); !errors.Is(err, redlock.ErrNoQuorum) {
			// A reply to PING shows that the pause has failed, rather than the Locker.
			pingErr := n.Client().Ping(t.timeoutCtx(time.Second)).Err()
			t.Fatalf("on a paused node, TryLock returned %v and PING returned %v", err, pingErr)
		}
		n.Resume()
		t.mustUnlock(t.mustLock(locker.Lock(t.ctx(), "unanswered")))

		// The pauses let the worker become idle, so that calls arrive during the direct sends of others.
		var callers sync.WaitGroup
		for caller := range 3 {
			callers.Go(func() {
				for i := range 200 {
					time.Sleep(time.Duration(i%4) * 100 * time.Microsecond)
					if err := locker.Do(ctx, fmt.Sprint(caller), func(context.Context, *redlock.Lock) error { return nil }, redlock.Wait(0)); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		callers.Wait()
	})
}

// Close races with the rollback of the attempt, while the observer blocks the delivery of replies.
func TestObserverMayCallCloseBeforeTheRollbackIsQueued(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		var toClose atomic.Pointer[redlock.Locker]
		closed := make(chan error, 1)
		locker := t.lockerReadyForDirectSend(redlock.WithNodeTimeout(time.Second), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind != redlock.NodeUp {
				return
			}
			if locker := toClose.Swap(nil); locker != nil {
				closed <- locker.Close()
			}
		}))
		t.flush(t.Node(0))
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
		toClose.Store(locker)
		require.NoError(t, t.mustOpen(redlock.Open(t.URLs())).ForceBootstrap(t.ctx()))
		_, _ = locker.Inspect(t.ctx(), "lock:a") // A direct send must follow a batch of one request.
		time.Sleep(10 * time.Millisecond)

		t.requireErrorMatches(errOf(locker.Lock(t.ctx(), "lock:a", redlock.Lease(time.Hour))), redlock.ErrClosed)
		require.Eventually(t, hangTimeout, "Close has returned", func() bool { return len(closed) > 0 })
		require.NoError(t, <-closed)
		t.waitForNoLockKeys()
	})
}
