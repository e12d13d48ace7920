package acceptance_test

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// R10: whoever gets the lock later has the larger token, whatever a minority
// of the nodes has forgotten meanwhile. REDLOCK_TEST_LONG=1 takes 100,000
// locks.
func TestTokensRise(t *testing.T) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) {
		inBubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			for _, n := range fleet.Nodes() {
				n.Delay(3 * time.Millisecond)
			}
			tokensRise(t, fleet, 4, 50)
		})
	})
	t.Run("servers", func(t *testing.T) {
		if nightly {
			tokensRise(t, servers(t, 5), 16, 100_000)
		} else {
			tokensRise(t, servers(t, 5), 6, 100)
		}
	})
}

func tokensRise(t *testing.T, fleet *redlocktest.Fleet, contenders int, wanted int64) {
	t.Helper()
	var writtenBack, settled, onClocks atomic.Int64
	observe := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		switch {
		case e.Kind == redlock.TokenWrittenBack:
			writtenBack.Add(1)
		case e.Kind == redlock.NodeSettled && e.Err != nil:
			onClocks.Add(1)
		case e.Kind == redlock.NodeSettled:
			settled.Add(1)
		}
	})
	lockers := []*redlock.Locker{ // the clocks of two are of no help to them
		newLocker(t, fleet, time.Second, observe), openLocker(t, fleet, time.Second, observe),
		skewedLocker(t, fleet, time.Second, -3*time.Hour, observe), skewedLocker(t, fleet, time.Second, 5*time.Hour, observe),
	}

	var mu sync.Mutex
	var last uint64
	var taken, lost int64
	var restarts atomic.Int64
	stop := make(chan struct{})
	var users, breaker sync.WaitGroup
	for i := range contenders {
		users.Go(func() {
			for {
				k, err := lockers[i%4].Lock(within(t, 3*guard), "lock:one")
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				if k.Err() != nil { // lost before it was looked at
					lost++
				} else {
					if k.Token() <= last {
						t.Errorf("token %d after %d", k.Token(), last)
					}
					last = k.Token()
					taken++
				}
				enough := taken >= wanted && restarts.Load() >= 4 || t.Failed()
				mu.Unlock()
				_ = k.Unlock(context.Background())
				if enough {
					return
				}
			}
		})
	}
	breaker.Go(func() {
		for {
			two := rand.Perm(5)[:2]
			for _, i := range two {
				n := fleet.Node(i)
				if rand.N(3) == 0 {
					n.Pause()
					time.Sleep(100 * time.Millisecond)
					n.Resume()
				}
				if err := n.RestartEmpty(); err != nil {
					t.Error(err)
					return
				}
				restarts.Add(1)
			}
			for _, i := range two { // a minority: the next when these are back
				for end := time.Now().Add(guard); !votes(t, fleet.Node(i)); time.Sleep(10 * time.Millisecond) {
					select {
					case <-stop:
						return
					default:
					}
					if time.Now().After(end) {
						t.Error("a node that restarted does not come back")
						return
					}
				}
			}
		}
	})
	began := time.Now()
	users.Wait()
	close(stop)
	breaker.Wait()
	t.Logf("%d locks in %v, %d more were lost at once; %d restarts, %d times settled; written back: %d, %.1f %%",
		taken, time.Since(began).Round(time.Millisecond), lost, restarts.Load(), settled.Load(), writtenBack.Load(), 100*float64(writtenBack.Load())/float64(taken+lost))
	// A busy machine may keep one of the three that are left from answering in time.
	if piped(fleet) && onClocks.Load() > 0 {
		t.Errorf("%d times too few nodes were asked for their tokens, though only a minority had restarted", onClocks.Load())
	}
}

// votes says whether a node is out of quarantine and has caught up.
func votes(t *testing.T, n *redlocktest.Node) bool {
	t.Helper()
	epoch := get(t, n, node.EpochKey)
	return epoch != "" && !strings.HasSuffix(epoch, "|")
}

// Without faults and without contention the proposal is the token, everywhere.
func TestTokenNeedsNoSecondRound(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		var writtenBack atomic.Int64
		observe := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.TokenWrittenBack {
				writtenBack.Add(1)
			}
		})
		lockers := []*redlock.Locker{newLocker(t, fleet, long, observe), openLocker(t, fleet, long, observe)}
		var last uint64
		for i := range 50 {
			k := lock(t, lockers[i%2], "lock:one")
			if k.Token() <= last {
				t.Fatalf("token %d after %d", k.Token(), last)
			}
			last = k.Token()
			unlock(t, k)
			time.Sleep(time.Millisecond) // proposals come from the clock, which else stands still in a bubble
		}
		if n := writtenBack.Load(); n > 25 || n > 0 && piped(fleet) {
			t.Errorf("%d of 50 locks needed a second round trip", writtenBack.Load())
		}
		k := tryLock(t, newLockerOf(t, fleet.Clients(), long, redlock.WithoutFencing()), "lock:one")
		if k.Token() != 0 {
			t.Errorf("token %d without fencing", k.Token())
		}
		unlock(t, k)
	})
}

// A token that one node alone knows is written back to a majority before the
// lock is returned: the next token is larger even if that node is gone and
// nobody who has seen it takes part.
func TestTokenIsWrittenBack(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		var writtenBack atomic.Int64
		a := newLocker(t, fleet, long, redlock.WithNodeTimeout(nodeTimeout), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.TokenWrittenBack {
				writtenBack.Add(1)
			}
		}))
		b := openLocker(t, fleet, long, redlock.WithNodeTimeout(nodeTimeout))
		unlock(t, held(t, fleet, a, "lock:first"))
		aheadOf(t, fleet.Node(0))
		for _, n := range fleet.Nodes()[3:] { // so that node 0 is part of the majority
			n.Pause()
		}
		k := lock(t, a, "lock:a")
		if ahead := int64(k.Token()) - time.Now().UnixMicro(); ahead < 20_000_000 {
			t.Fatalf("the token is %d µs ahead: the test shows nothing", ahead)
		}
		unlock(t, k)
		fleet.Node(0).Kill()
		for _, n := range fleet.Nodes()[3:] {
			n.Resume()
		}
		next := lock(t, b, "lock:a")
		if next.Token() <= k.Token() {
			t.Errorf("token %d after %d", next.Token(), k.Token())
		}
		if writtenBack.Load() == 0 {
			t.Error("the observer was not told")
		}
		unlock(t, next)
	})
}

// aheadOf brings all counters of a node 30 s ahead of the clock.
func aheadOf(t *testing.T, n *redlocktest.Node) {
	t.Helper()
	const script = "local t = redis.call('TIME') for i = 0, 4095 do redis.call('ZADD', KEYS[1], string.format('%.0f', (t[1] + 30) * 1000000), i) end return 1"
	do(t, n, "EVAL", script, 1, node.CountersKey)
}
