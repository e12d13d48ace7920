package acceptance_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

const (
	waitTTL = 4 * time.Second
	// wakes is how long a waiter may take that nobody told, or whose question was lost: a heartbeat,
	// which is a tenth of the TTL, and a node timeout (see patient).
	wakes = waitTTL/10 + waitTTL*2/5 + 20*time.Millisecond
)

type outcome struct {
	k   *redlock.Lock
	err error
}

type call = func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error)

// asks makes calls for lock:a side by side. Their outcomes come in the order of their ends.
func (t *bed) asks(calls ...call) <-chan outcome {
	got := make(chan outcome, len(calls))
	for _, lock := range calls {
		go func() {
			k, err := lock(t.ctx(), "lock:a")
			got <- outcome{k, err}
		}()
	}
	return got
}

// inQueue is what stands in the queues of a majority of the nodes.
func (t *bed) inQueue() (all []string) {
	on := map[string]int{}
	for _, n := range t.Nodes() {
		for _, who := range n.Client().ZRange(t.Context(), node.QueueKey("lock:a"), 0, -1).Val() {
			if on[who]++; on[who] == t.Len()/2+1 {
				all = append(all, who)
			}
		}
	}
	return all
}

// comes returns the lock that a waiter gets, within the bound for one that nobody tells.
func (t *bed) comes(got <-chan outcome) *redlock.Lock {
	t.Helper()
	var o outcome
	t.prompt(wakes, func() { o = <-got })
	return t.got(o.k, o.err)
}

// follows unlocks a lock, and returns that of a waiter, which has a greater token.
func (t *bed) follows(held *redlock.Lock, got <-chan outcome) *redlock.Lock {
	t.Helper()
	t.unlock(held)
	next := t.comes(got)
	t.check(next.Token() > held.Token(), "token %d after %d", next.Token(), held.Token())
	return next
}

// waitForAPermit takes both permits of a semaphore, and wants the one that it gives back.
func (t *bed) waitForAPermit(l *redlock.Locker) {
	t.Helper()
	s := l.Semaphore("lock:s", 2)
	first, second := t.got(s.Acquire(t.ctx())), t.got(s.Acquire(t.ctx()))
	t.check(len(t.Keys("lock:s:{lock:s}:permit:*")) == 2, "keys of two permits: %v", t.Keys("lock:*"))
	time.AfterFunc(100*time.Millisecond, func() { _ = first.Unlock(context.Background()) })
	t.unlock(t.got(s.Acquire(t.ctx())), second)
}

// A waiter wakes after the unlock: when it is told, when it is handed the lock, and when what was to tell it is lost.
func TestWakes(t *testing.T) {
	onBoth(t, func(t *bed) {
		lockers := []*redlock.Locker{t.locker(waitTTL), t.locker(waitTTL)}
		held := t.lock(lockers[1], "lock:a")
		for i := range 8 {
			before, got := t.inQueue(), t.asks(lockers[i%2].Lock)
			t.eventually("it waits", func() bool {
				return slices.ContainsFunc(t.inQueue(), func(who string) bool { return !slices.Contains(before, who) })
			})
			if i >= 4 && t.piped {
				t.doAll(t.Nodes(), "DEL", node.QueueKey("lock:a"))
			} else if i >= 4 {
				t.doAll(t.Nodes(), "CLIENT", "KILL", "TYPE", "pubsub")
			}
			held = t.follows(held, got)
		}
		t.unlock(held)
		t.waitForAPermit(lockers[0])
		t.nothingLeft()
	})
}

// A crowd wants three permits, and a name to read or to write, while a node is restarted empty. All get their
// turn, and never more at a time than may.
func TestCrowd(t *testing.T) {
	onEach(t, func(t *bed) {
		var permits, shares atomic.Int64
		var crowd sync.WaitGroup
		use := func(take call, inside *atomic.Int64, weight, room int64) {
			for range 4 {
				k, err := take(t.within(2*guard), "lock:a")
				t.check(inside.Add(weight) <= room && err == nil, "too many at a time, or: %v", err)
				time.Sleep(20 * time.Millisecond)
				inside.Add(-weight)
				_ = k.Unlock(t.ctx())
			}
		}
		for range 3 {
			l := t.locker(long)
			permit := func(ctx context.Context, name string, _ ...redlock.LockOption) (*redlock.Lock, error) {
				return l.Semaphore(name, 3).Acquire(ctx)
			}
			crowd.Go(func() { use(l.Lock, &shares, 100, 100) })
			for range 3 {
				crowd.Go(func() { use(l.RLock, &shares, 1, 100) })
				crowd.Go(func() { use(permit, &permits, 1, 3) })
			}
		}
		time.Sleep(30 * time.Millisecond)
		t.restartEmpty(t.Node(1))
		crowd.Wait()
		t.nothingLeft()
	})
}
