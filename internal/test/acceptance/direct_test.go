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

	"github.com/quorumlock/redlock/redlock"
)

// openOneNode returns a Locker whose next call may do its own round trip.
func (t *bed) openOneNode(opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l := t.bootstrap(t.lockerAt(t.URLs(), time.Hour, opts...))
	t.unlock(t.try(l, "loads the scripts"))
	time.Sleep(10 * time.Millisecond)
	return l
}

func TestCallsThatMustNotBlockOnASilentNode(t *testing.T) {
	t.Parallel()
	const timeout = 10 * time.Second
	for name, call := range map[string]func(*bed, *redlock.Locker, *redlock.Lock){
		"a context that is cancelled": func(t *bed, l *redlock.Locker, _ *redlock.Lock) {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(20*time.Millisecond, cancel)
			if _, err := l.Lock(ctx, "x"); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v", err)
			}
		},
		"an early unlock": func(t *bed, _ *redlock.Locker, held *redlock.Lock) { t.ok(held.Unlock(context.Background())) },
	} {
		t.Run(name, func(t *testing.T) {
			onServers(t, 1, func(t *bed) {
				l := t.openOneNode(redlock.WithNodeTimeout(timeout), redlock.WithMinQuarantine(long), redlock.WithEarlyUnlock())
				held := t.holdEach(l, "held")[0]
				t.Node(0).Pause()
				defer t.Node(0).Resume()
				began := time.Now()
				call(t, l, held)
				if took := time.Since(began); took >= timeout/2 {
					t.Errorf("the call took %v", took)
				}
			})
		})
	}
}

// The node is frozen during each call. A stack dump shows the direct send, which otherwise affects only the speed.
// The test is not parallel, because the dump would show the goroutines of other tests.
func TestCancelledDirectSendKeepsTheConnectionAndOtherLocks(test *testing.T) {
	t := servers(test, 1)
	n := t.Node(0)
	client := redis.NewClient(&redis.Options{Addr: n.Addr()})
	defer client.Close()
	l := t.bootstrap(t.closing(redlock.NewUniversal(client, redlock.WithNodeTimeout(time.Minute), redlock.WithTTL(time.Hour),
		redlock.WithMaxTTL(time.Hour), redlock.WithMinQuarantine(time.Hour))))
	defer l.Close()
	held := t.try(l, "held")
	countConnections := func() string {
		return client.InfoMap(t.ctx(), "stats").Item("Stats", "total_connections_received")
	}
	connections := countConnections()

	sawDirectSend := false
	stacks := make([]byte, 16<<20)
	for attempt := 0; attempt < 50 && !sawDirectSend; attempt++ {
		t.unlock(t.try(l, "x"))
		time.Sleep(10 * time.Millisecond)
		n.Pause()
		ctx, cancel := context.WithCancel(t.ctx())
		time.AfterFunc(20*time.Millisecond, cancel)
		t.prompt(10*time.Second, func() { t.fails(errOf(l.Lock(ctx, "x", redlock.Wait(time.Minute))), context.Canceled) })
		length := runtime.Stack(stacks, true)
		sawDirectSend = strings.Contains(string(stacks[:length]), "ExchangeDirectly")
		n.Resume()
	}

	if !sawDirectSend {
		t.Error("no call was sent directly")
	}
	t.unlock(t.try(l, "x"))
	t.unlock(held)
	if after := countConnections(); after != connections {
		t.Errorf("the server had accepted %s connections before the cancellation, and %s afterwards", connections, after)
	}
}

// The reply that grants the lock also shows that the quarantine is over, which causes the event.
func TestObserverDoesNotBlockTheCallerDuringADirectSend(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		var toClose atomic.Pointer[redlock.Locker]
		closed := make(chan error, 1)
		ctx, cancel := context.WithCancel(t.ctx())
		defer cancel()
		lockReturned := make(chan struct{})
		l := t.openOneNode(redlock.WithNodeTimeout(time.Second), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind != redlock.NodeUp {
				return
			}
			if l := toClose.Swap(nil); l != nil {
				cancel()
				select {
				case <-lockReturned:
					closed <- l.Close()
				case <-time.After(10 * time.Second):
					closed <- errors.New("the observer has blocked a cancelled Lock")
				}
			}
		}))
		t.flush(t.Node(0))
		t.fails(errOf(l.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
		toClose.Store(l)
		t.ok(t.closing(redlock.Open(t.URLs())).ForceBootstrap(t.ctx()))
		_, _ = l.Inspect(t.ctx(), "lock:a") // A direct send must follow a batch of one request.
		time.Sleep(10 * time.Millisecond)

		t.fails(errOf(l.Lock(ctx, "lock:a", redlock.Lease(time.Hour))), context.Canceled)
		close(lockReturned)
		t.eventually("Close has returned", func() bool { return len(closed) > 0 })
		t.ok(<-closed)
		t.nothingLeft()
	})
}

func TestDirectSendsOutlastFaults(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		ctx := context.Background()
		n := t.Node(0)
		l := t.openOneNode()

		t.do(n, "client", "kill", "type", "normal")
		t.ok(t.got(l.TryLock(ctx, "after a broken connection")).Unlock(ctx))

		n.Pause()
		if _, err := l.TryLock(ctx, "unanswered"); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("on a silent node: %v", err)
		}
		n.Resume()
		t.unlock(t.got(l.Lock(t.ctx(), "unanswered")))

		// The pauses let the worker become idle, so that calls arrive during the direct sends of others.
		var callers sync.WaitGroup
		for caller := range 3 {
			callers.Go(func() {
				for i := range 200 {
					time.Sleep(time.Duration(i%4) * 100 * time.Microsecond)
					if err := l.Do(ctx, fmt.Sprint(caller), func(context.Context, *redlock.Lock) error { return nil }, redlock.Wait(0)); err != nil {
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
	onServers(t, 1, func(t *bed) {
		var toClose atomic.Pointer[redlock.Locker]
		closed := make(chan error, 1)
		l := t.openOneNode(redlock.WithNodeTimeout(time.Second), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind != redlock.NodeUp {
				return
			}
			if l := toClose.Swap(nil); l != nil {
				closed <- l.Close()
			}
		}))
		t.flush(t.Node(0))
		t.fails(errOf(l.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
		toClose.Store(l)
		t.ok(t.closing(redlock.Open(t.URLs())).ForceBootstrap(t.ctx()))
		_, _ = l.Inspect(t.ctx(), "lock:a") // A direct send must follow a batch of one request.
		time.Sleep(10 * time.Millisecond)

		t.fails(errOf(l.Lock(t.ctx(), "lock:a", redlock.Lease(time.Hour))), redlock.ErrClosed)
		t.eventually("Close has returned", func() bool { return len(closed) > 0 })
		t.ok(<-closed)
		t.nothingLeft()
	})
}
