// Package redlock_test keeps what the README promises, top to bottom: on five real
// servers, or on embedded nodes where there is no redis-server.
package redlock_test

import (
	"context"
	"errors"
	"flag"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var ctx = context.Background()

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "5") // These tests mostly wait. The command line can still choose another number.
	m.Run()
}

// Five masters that share nothing, and a Locker for each service that uses them.
func start(t *testing.T, ttl time.Duration) (*redlocktest.Fleet, func(...redlock.Option) *redlock.Locker) {
	t.Parallel()
	var opts []redlocktest.Option
	if redlocktest.HasServer() {
		opts = append(opts, redlocktest.Processes(), redlocktest.Proxied())
	}
	fleet := redlocktest.New(t, 5, opts...)
	open := func(more ...redlock.Option) *redlock.Locker {
		// A node timeout that a busy machine keeps.
		l, err := redlock.Open(fleet.URLs(), append([]redlock.Option{redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl / 4)}, more...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	operator := open()
	for tries := 1; ; tries++ {
		err := operator.Bootstrap(ctx) // redlock init: nobody holds anything yet
		if err == nil {
			return fleet, open
		}
		if tries == 20 {
			t.Fatal(err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// At any time at most one holder believes that it has a name, while a minority of the
// nodes is killed.
func TestOneHolderAtATime(t *testing.T) {
	fleet, open := start(t, 4*time.Second)
	var inside, most, done atomic.Int32
	var wg sync.WaitGroup
	for range 3 {
		l := open()
		for range 4 {
			wg.Go(func() {
				for range 5 {
					err := l.Do(ctx, "orders/42", func(context.Context, *redlock.Lock) error {
						most.Store(max(most.Load(), inside.Add(1)))
						time.Sleep(time.Millisecond)
						inside.Add(-1)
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
	if most.Load() != 1 || done.Load() != 60 {
		t.Errorf("%d at a time, %d in all", most.Load(), done.Load())
	}
}

// A held lock survives the loss of any minority, renews itself, and is ErrHeld to others.
func TestSurvivesAMinority(t *testing.T) {
	fleet, open := start(t, 2*time.Second)
	k, err := open().Lock(ctx, "deploy")
	must(t, err)
	fleet.Node(3).Kill()
	fleet.Node(4).Pause()
	time.Sleep(3 * time.Second) // longer than its TTL
	must(t, k.Err())
	if _, err := open().TryLock(ctx, "deploy"); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("to another it is %v", err)
	}
	must(t, k.Unlock(ctx))
}

// Without a majority nobody gets a lock, and the error names each node that failed.
func TestNoQuorum(t *testing.T) {
	fleet, open := start(t, 2*time.Second)
	l := open()
	for i := range 3 {
		fleet.Node(i).Kill()
	}
	_, err := l.TryLock(ctx, "deploy")
	var node *redlock.NodeError
	if !errors.Is(err, redlock.ErrNoQuorum) || !errors.As(err, &node) {
		t.Errorf("error %v", err)
	}
}

// A node that restarted empty has forgotten the lock. It has no vote until that must
// have expired, so nobody else gets it.
func TestRestartedNodeDoesNotVote(t *testing.T) {
	fleet, open := start(t, time.Minute) // the first renewal would find the lock on two nodes, and end it
	brief := redlock.WithNodeTimeout(time.Second)
	mine, other := open(brief), open(brief)
	fleet.Node(3).Cut()
	fleet.Node(4).Cut()
	k, err := mine.Lock(ctx, "deploy") // on nodes 1 to 3
	must(t, err)
	fleet.Node(3).Mend()
	fleet.Node(4).Mend()
	must(t, fleet.Node(2).RestartEmpty())
	for range 5 {
		if second, err := other.TryLock(ctx, "deploy"); err == nil {
			t.Fatalf("two holders: %d and %d", k.Token(), second.Token())
		}
	}
	must(t, k.Unlock(ctx))
}

// Each token is greater than that of every lock on the name before, so a store can refuse
// a late write.
func TestTokensRise(t *testing.T) {
	fleet, open := start(t, 2*time.Second)
	lockers := []*redlock.Locker{open(), open()}
	var last uint64
	for i := range 20 {
		if i == 10 {
			fleet.Node(0).Kill()
		}
		k, err := lockers[i%2].Lock(ctx, "invoice")
		must(t, err)
		if k.Token() <= last {
			t.Errorf("token %d after %d", k.Token(), last)
		}
		last = k.Token()
		must(t, k.Unlock(ctx))
	}
}

// Cut off from the nodes, a holder knows by Until that the lock is lost, before anybody
// else can have it; and why.
func TestLossIsSignalledInTime(t *testing.T) {
	fleet, open := start(t, 2*time.Second)
	k, err := open().Lock(ctx, "deploy")
	must(t, err)
	for _, n := range fleet.Nodes() {
		n.Cut()
	}
	<-k.Context().Done()
	if over := time.Now(); context.Cause(k.Context()) != redlock.ErrLost || k.Until().After(over) {
		t.Errorf("%v, and Until is %v ahead", context.Cause(k.Context()), k.Until().Sub(over))
	}
	var node *redlock.NodeError
	if !errors.As(k.Reason(), &node) {
		t.Errorf("the reason is %v", k.Reason())
	}
}

// A waiter is woken by the release, and Fair keeps the order of arrival.
func TestWaitersAreServedInOrder(t *testing.T) {
	fleet, open := start(t, 10*time.Second)
	k, err := open().Lock(ctx, "report")
	must(t, err)
	got := make(chan int, 3)
	for i := range 3 {
		l := open()
		go func() {
			k, err := l.Lock(ctx, "report", redlock.Fair())
			if err != nil {
				t.Error(err)
			}
			got <- i
			_ = k.Unlock(ctx)
		}()
		awaitWaiters(t, fleet, "report", i+1)
	}
	must(t, k.Unlock(ctx))
	for i := range 3 {
		if next := <-got; next != i {
			t.Errorf("number %d came as number %d", next, i)
		}
	}
}

// awaitWaiters returns when each node has so many waiters in its queue for a name.
func awaitWaiters(t *testing.T, fleet *redlocktest.Fleet, name string, count int) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for _, n := range fleet.Nodes() {
		for n.Client().ZCount(ctx, keyspace.Queue(name), "0", "+inf").Val() < int64(count) {
			if time.Now().After(deadline) {
				t.Fatalf("%s has fewer than %d waiters", n.Addr(), count)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// Readers share a name, and keep writers out. A writer becomes a reader without a gap.
func TestReadersShare(t *testing.T) {
	_, open := start(t, 4*time.Second)
	a, b := open(), open()
	writer, err := a.Lock(ctx, "config")
	must(t, err)
	must(t, writer.Downgrade(ctx))
	reader, err := b.RLock(ctx, "config")
	must(t, err)
	if _, err := b.TryLock(ctx, "config"); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("a writer beside readers: %v", err)
	}
	must(t, writer.Unlock(ctx))
	must(t, reader.Unlock(ctx))
}

// A semaphore lets so many in at a time, and no more.
func TestPermits(t *testing.T) {
	_, open := start(t, 4*time.Second)
	gpu := open().Semaphore("gpu", 2)
	first, err := gpu.Acquire(ctx)
	must(t, err)
	second, err := open().Semaphore("gpu", 2).Acquire(ctx)
	must(t, err)
	if _, err := gpu.TryAcquire(ctx); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("a third: %v", err)
	}
	must(t, first.Unlock(ctx))
	third, err := gpu.Acquire(ctx)
	must(t, err)
	must(t, second.Unlock(ctx))
	must(t, third.Unlock(ctx))
}

// Several names are taken all or none, in whichever order they are listed.
func TestSetsAreAllOrNone(t *testing.T) {
	_, open := start(t, 4*time.Second)
	l := open()
	both, err := multilock.New(l, "alice", "bob").Lock(ctx)
	must(t, err)
	if _, err := multilock.New(open(), "carol", "bob").TryLock(ctx); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("one of them is held: %v", err)
	}
	carol, err := l.TryLock(ctx, "carol") // nothing was taken in passing
	must(t, err)
	must(t, both.Unlock(ctx))
	must(t, carol.Unlock(ctx))
}
