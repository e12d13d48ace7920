package redlock_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// An observer gives the lock up when a renewal fails, which may be while that is being sent.
func TestUnlockFromObserver(t *testing.T) {
	bubble(t, "embedded nodes", func(t *testing.T) {
		f := redlocktest.New(t, 3, redlocktest.Piped())
		var lock atomic.Pointer[redlock.Lock]
		l, err := redlock.New(f.Clients(), redlock.WithEarlyUnlock(), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind != redlock.RenewEnded || e.Err == nil {
				return
			}
			if k := lock.Swap(nil); k != nil {
				done := make(chan error, 1)
				go func() { done <- k.Unlock(background) }()
				select {
				case <-done:
				case <-time.After(time.Minute):
					t.Error("Unlock waits for the observer that called it")
				}
			}
		}))
		only(t, "New", err)
		defer l.Close()
		only(t, "Bootstrap", l.Bootstrap(background))
		f.Nodes()[2].Kill()
		k, err := l.TryLock(background, "x")
		lock.Store(must(t, k, err))
		f.Nodes()[1].Kill()
		for range 5 { // until both are left out
			_, _ = l.TryLock(background, "y")
			time.Sleep(100 * ms)
		}
		time.Sleep(2 * time.Minute)
		same(t, "observer was called", lock.Load() == nil, true)
	})
}

// stalledRepair is a lock whose Extend has reached all nodes, and stays in the last Send for 2 s.
func stalledRepair(t *testing.T) (*client, *redlock.Lock) {
	c := newClient(t, 3)
	c.links[2].die()
	k, err := c.TryLock(background, "x")
	must(t, k, err)
	c.links[2].clear()
	c.links[2].set(func(w *weather) { w.stall = 2 * time.Second })
	go k.Extend(background)
	time.Sleep(20 * ms)
	c.links[2].clear()
	t.Cleanup(func() { time.Sleep(2 * ttl) })
	return c, k
}

// A repair does not hold back the release.
func TestStalledRepair(t *testing.T) {
	bubble(t, "Close", func(t *testing.T) {
		c, _ := stalledRepair(t)
		only(t, "Close", c.Close())
		same(t, "keys after Close", len(c.servers.ours("x")), 0)
	})
	bubble(t, "Unlock with an ended ctx", func(t *testing.T) {
		_, k := stalledRepair(t)
		ctx, cancel := deadline(0)
		defer cancel()
		began := time.Now()
		only(t, "Unlock", k.Unlock(ctx))
		if d := time.Since(began); d > nodeTimeout {
			t.Errorf("Unlock took %v", d)
		}
	})
	bubble(t, "Unlock in a Downgrade", func(t *testing.T) {
		c, k := stalledRepair(t)
		c.each((*link).hang)
		go k.Downgrade(background)
		time.Sleep(ms)
		c.each((*link).clear)
		err := k.Unlock(background)
		if left := c.servers.ours("x"); err == nil && len(left) > 1 {
			t.Errorf("Unlock returned nil, and %d of 3 nodes have the key", len(left))
		}
	})
}

// A node that has yet to refuse a Downgrade does not hide a loss from Unlock.
func TestReleaseAnsweredBeforeDowngrade(t *testing.T) {
	bubble(t, "stranger on all nodes", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		c.servers.seize("x", ttl, 0, 1, 2)
		c.each(func(n *link) { n.take(ms, 50*ms) })
		go k.Downgrade(background)
		time.Sleep(5 * ms)
		c.each(func(n *link) { n.take(ms, ms) })
		only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
		time.Sleep(time.Second)
	})
}

// A node that no repair has reached never had the lock, however old that is.
func TestUnlockAfterUnsentRepair(t *testing.T) {
	for name, want := range map[string][]error{"key deleted": {redlock.ErrLost}, "node silent": nil} {
		bubble(t, name, func(t *testing.T) {
			c := newClient(t, 3)
			c.links[2].die()
			k, err := c.TryLock(background, "x")
			only(t, "Extend", must(t, k, err).Extend(background))
			if want == nil {
				c.links[1].hang()
			} else {
				c.servers[1].del("x")
			}
			only(t, "Unlock", k.Unlock(background), want...)
		})
	}
}

// Calls that really run at the same time leave no key, claim or timer.
func TestAllCallsAtOnce(t *testing.T) {
	bubble(t, "for -race", func(t *testing.T) {
		for n := range 300 {
			c := newClient(t, 3)
			c.each(func(n *link) { n.take(0, 0) })
			c.links[2].die()
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			c.links[2].clear()
			c.servers[0].setCounter("x", k.Token()+uint64(n%2*1000))
			calls := []func(){
				func() { _ = k.Extend(background) },
				func() { _ = k.Downgrade(background) },
				func() { _, _, _ = k.Token(), k.Reason(), k.Until() },
				func() { _ = k.Unlock(background) },
				func() { _ = c.Close() },
			}
			var wg sync.WaitGroup
			for i := range calls {
				wg.Go(calls[(i+n)%len(calls)])
			}
			wg.Wait()
			c.servers.quiet(t, "all")
			c.idle(t)
		}
	})
}

// The requests of a Downgrade are lost. Unlock still tells whether the lock was.
func TestUnlockInLostDowngrade(t *testing.T) {
	for _, kind := range []string{"held", "taken"} {
		bubble(t, kind, func(t *testing.T) {
			c := newClient(t, 3)
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(20 * ms)
			c.each((*link).hang)
			go k.Downgrade(background)
			time.Sleep(ms)
			c.each((*link).clear)
			var want []error
			if kind == "taken" {
				c.servers.seize("x", ttl, 0, 1, 2)
				time.Sleep(248 * ms) // the release is answered after the time-out
				want = append(want, redlock.ErrLost)
			}
			only(t, "Unlock", k.Unlock(background), want...)
			time.Sleep(time.Second)
		})
	}
}

// A repair that the release has overtaken leaves no key after Close.
func TestCloseAfterOvertakenRepair(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		c.links[2].die()
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		c.links[2].clear()
		c.links[0].set(func(w *weather) { w.stall = 2 * ms })
		go k.Extend(background)
		time.Sleep(ms)
		only(t, "Close", c.Close())
		same(t, "keys after Close", len(c.servers.ours("x")), 0)
		time.Sleep(time.Second)
	})
}

// Unlock is held up after the first node. A second release that falls due meanwhile must not
// come first: it would delete the key, and the one that counts would find the lock lost.
func TestSecondReleaseComesSecond(t *testing.T) {
	for name, meanwhile := range map[string]func(*client, *redlock.Lock){
		"late grant": func(c *client, _ *redlock.Lock) { c.links[0].die() },
		"Downgrade": func(c *client, k *redlock.Lock) {
			time.Sleep(20 * ms)
			c.each(func(n *link) { n.take(ms, 15*ms) })
			go k.Downgrade(background)
			time.Sleep(ms)
		},
		"repair": func(c *client, k *redlock.Lock) {
			c.servers[0].del("x")
			c.links[0].set(func(w *weather) { w.stall = 2 * ms })
			go k.Extend(background)
			time.Sleep(ms)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			c := newClient(t, 3)
			c.links[2].take(ms, 8*ms)
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			c.links[0].set(func(w *weather) { w.halt = 10 * ms })
			meanwhile(c, k)
			only(t, "Unlock", k.Unlock(background))
			if c.links[2].count(node.Release) < 2 {
				t.Error("there was no second release")
			}
			c.links[0].clear()
			c.servers.quiet(t, "Unlock")
		})
	}
}

// One node never had the lock and one was emptied. Nobody else can have had it, in a Downgrade too.
func TestUnlockInDowngradeBesideEmptiedNode(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		c.links[2].die()
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(20 * ms)
		c.links[2].clear()
		c.servers[1].wipe(time.Minute, true)
		go k.Downgrade(background)
		time.Sleep(ms / 2)
		only(t, "Unlock", k.Unlock(background))
		c.servers.quiet(t, "Unlock")
	})
}
