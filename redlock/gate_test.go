package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// throng starts n calls, a microsecond apart. The function that it returns waits for them, and says
// when each has returned.
func throng(t *testing.T, n int, call func(name string) error) (done func() []time.Time) {
	var all sync.WaitGroup
	var failed sync.Once
	ends := make([]time.Time, n)
	for i := range n {
		all.Go(func() {
			if err := call(fmt.Sprint("crowd/", i)); err != nil {
				failed.Do(func() { t.Errorf("call %d: %v", i, err) })
			}
			ends[i] = time.Now()
		})
		time.Sleep(time.Microsecond)
	}
	return func() []time.Time { all.Wait(); return ends }
}

// briefly is a call that takes a lock, and releases it at once.
func briefly(l *redlock.Locker, opts ...redlock.LockOption) func(name string) error {
	return func(name string) error {
		return l.Do(background, name, func(context.Context, *redlock.Lock) error { return nil }, opts...)
	}
}

func last(times []time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// R7: who waits at the gate costs the nodes nothing, and loses no validity.
func TestGateServesInOrder(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		c.each(func(n *link) { n.take(20*ms, 20*ms) })
		done := throng(t, 3000, func(name string) error {
			k, err := c.Lock(background, name)
			if err == nil && time.Until(k.Until()) < valid-100*ms {
				err = fmt.Errorf("valid for %v", time.Until(k.Until()))
			}
			return err
		})
		same(t, "rounds before the first answer", len(c.rounds()), 256)
		ends := done()
		for i := 1; i < len(ends); i++ {
			if ends[i].Before(ends[i-1].Add(-ms)) { // the simulated links keep requests a nanosecond apart
				t.Fatalf("call %d was served %v before the one before it", i, ends[i-1].Sub(ends[i]))
			}
		}
		same(t, "rounds", len(c.rounds()), 3000)
		same(t, "round trips, with 512 at a time after the first", last(ends).Sub(c.rounds()[0])/(40*ms), 7)
	})
}

func TestBesideACrowd(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		const trip = 100 * ms
		c := newClient(t, 3)
		held, _ := c.Lock(background, "held")
		detached, _ := c.Lock(background, "detached")
		value, _ := detached.Detach()
		c.each(func(n *link) { n.take(trip/2, trip/2) })
		done := throng(t, 10_000, func(name string) error {
			if _, err := c.Lock(background, name); !errors.Is(err, redlock.ErrClosed) {
				return err
			}
			return nil
		})
		within := func(what string, most time.Duration, call func() error, kinds ...error) {
			t.Helper()
			began := time.Now()
			if err := call(); kinds != nil {
				only(t, what, err, kinds...)
			} else if err != nil {
				t.Errorf("%s: %v", what, err)
			}
			if time.Since(began) > most+ms {
				t.Errorf("%s: took %v, want at most %v", what, time.Since(began), most)
			}
		}
		within("Extend", trip, func() error { return held.Extend(background) })
		within("Unlock", trip, func() error { return held.Unlock(background) })
		within("Resume", 2*trip, func() error { _, err := c.Resume(background, "detached", value); return err })
		within("TryLock", 2*trip, func() error { _, err := c.TryLock(background, "tried"); return err })
		within("Wait(0)", 2*trip, func() error { _, err := c.Lock(background, "once", redlock.Wait(0)); return err })
		within("Wait", 30*ms, func() error { _, err := c.Lock(background, "late", redlock.Wait(30*ms)); return err }, redlock.ErrNoQuorum)
		within("Wait of a permit", 30*ms, func() error {
			_, err := c.Semaphore("late", 2).Acquire(background, redlock.Wait(30*ms))
			return err
		}, redlock.ErrNoQuorum)
		within("Wait of a set", 30*ms, func() error {
			_, err := multilock.New(c.Locker, "late", "too").Lock(background, redlock.Wait(30*ms))
			return err
		}, redlock.ErrNoQuorum)
		ctx, cancel := deadline(30 * ms)
		defer cancel()
		within("ctx", 30*ms, func() error { _, err := c.Lock(ctx, "late"); return err }, context.DeadlineExceeded)
		same(t, "keys of those who gave up", len(c.servers.ours("late")), 0)
		same(t, "the crowd is still there", len(c.rounds()) < 9000, true)
		within("Close", 2*nodeTimeout, func() error { err := c.Close(); done(); return err })
	})
}

// The nodes serve one request after the other, and fewer in a node timeout than the gate lets in at first.
func TestGateAdapts(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		c.each(func(n *link) {
			var mu sync.Mutex
			var free time.Time
			n.set(func(w *weather) {
				w.timeout = time.Hour // as long as a node answers
				w.delay = func(node.Request) (there, back time.Duration) {
					mu.Lock()
					defer mu.Unlock()
					free = last([]time.Time{free, time.Now()}).Add(5 * ms)
					return time.Until(free), 0
				}
			})
		})
		done := throng(t, 3000, briefly(c.Locker))
		time.Sleep(15 * time.Second)
		began := time.Now()
		if _, err := c.TryLock(background, "other"); err != nil || time.Since(began) > 3*nodeTimeout {
			t.Errorf("TryLock in the crowd: %v after %v", err, time.Since(began))
		}
		done()
	})
}

// In an outage the calls of a crowd ask one after the other. Those who have given up are in nobody's way.
func TestCrowdInAnOutage(t *testing.T) {
	calls := map[string]func(c *client) func(string) error{
		"locks": func(c *client) func(string) error { return briefly(c.Locker) },
		"permits": func(c *client) func(string) error {
			return func(name string) error { _, err := c.Semaphore(name, 2).Acquire(background); return err }
		},
		"sets": func(c *client) func(string) error {
			return func(name string) error {
				_, err := multilock.New(c.Locker, name, name+"/2").Lock(background)
				return err
			}
		},
	}
	for kind, call := range calls {
		bubble(t, kind, func(t *testing.T) {
			c := newClient(t, 3)
			c.each((*link).die, 1, 2)
			throng(t, 2000, func(name string) error {
				_, err := c.Lock(background, name, redlock.Wait(time.Second))
				if !errors.Is(err, redlock.ErrNoQuorum) || !slices.Equal(c.servers.nodeErrors(err), []int{1, 2}) {
					return fmt.Errorf("gave up with %v", err)
				}
				return nil
			})()
			done := throng(t, 1000, call(c))
			time.Sleep(5 * time.Second)
			asked := func() int {
				return c.links[0].count(node.Acquire) + c.links[0].count(node.AcquireAll) + c.links[0].count(node.Slots)
			}
			before := asked()
			time.Sleep(10 * time.Second)
			if n := asked() - before; n < 50 || n > 2000 {
				t.Errorf("%d rounds in 10 s", n)
			}
			began := time.Now()
			_, err := c.TryLock(background, "tried")
			only(t, "TryLock", err, redlock.ErrNoQuorum)
			took(t, "TryLock", began, 0)
			c.each((*link).clear)
			if after := last(done()).Sub(began); after > 500*ms {
				t.Errorf("the last was served %v after the outage", after)
			}
		})
	}
}

// A node that refuses some names makes no outage for the others.
func TestTroubledNameBesideOthers(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 3)
		l := f.locker(redlock.WithRetry(func(int) time.Duration { return 500 * ms }))
		f.Node(1).Kill()
		ctx, cancel := context.WithCancel(background)
		troubled := throng(t, 50, func(name string) error {
			f.Node(2).Client().LPush(background, "troubled "+name, "no lock")
			_, _ = l.Lock(ctx, "troubled "+name)
			return nil
		})
		time.Sleep(2 * time.Second)
		f.Node(0).Client().LPush(background, "crowd/0", "no lock either")
		other, began := throng(t, 1, briefly(l.Locker)), time.Now()
		time.Sleep(100 * ms)
		f.Node(0).Client().Del(background, "crowd/0")
		if after := other()[0].Sub(began); after > time.Second {
			t.Errorf("served after %v", after)
		}
		cancel()
		troubled()
	})
}

// R7: a request may wait for the batch before it, and for its script to be sent.
func TestNodesFarAway(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		var down atomic.Int64
		l, err := redlock.New(fleet.Clients(), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.NodeDown {
				down.Add(1)
			}
		}))
		if err = errors.Join(err, l.Bootstrap(background)); err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for _, n := range fleet.Nodes() {
			n.Delay(110 * ms)
		}
		try := func(name string) error {
			k, err := l.TryLock(background, name)
			if err == nil {
				time.Sleep(20 * ms)
				err = k.Unlock(background)
			}
			return err
		}
		for _, n := range []int{1, 2, 10, 600} {
			throng(t, n, try)()
		}
		same(t, "nodes left out", down.Load(), 0)
	})
}

// A call that begins with the queues still makes a round of its own, and so can say what is wrong.
func TestFairCallInAnOutage(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3, redlock.WithRetry(func(int) time.Duration { return time.Minute }))
		c.each((*link).die, 1, 2)
		ctx, cancel := deadline(70 * time.Second)
		defer cancel()
		done := throng(t, 100, func(name string) error { _, _ = c.Lock(ctx, name); return nil })
		time.Sleep(61 * time.Second)
		_, err := c.Lock(background, "fair", redlock.Fair(), redlock.Wait(time.Second))
		same(t, "nodes in the error", fmt.Sprint(c.servers.nodeErrors(err)), "[1 2]")
		done()
	})
}

// A set keeps its Wait at the gate of each of its Lockers.
func TestSetBesideACrowdOfAnotherLocker(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a, b := newClient(t, 3), newClient(t, 3)
		b.each(func(n *link) { n.take(100*ms, 100*ms) })
		done := throng(t, 3000, briefly(b.Locker, redlock.Wait(0)))
		began := time.Now()
		_, err := multilock.Join(multilock.On(a.Locker, "x"), multilock.On(b.Locker, "y")).Lock(background, redlock.Wait(300*ms))
		only(t, "Lock", err, redlock.ErrNoQuorum)
		took(t, "Lock", began, 300*ms)
		a.servers.quiet(t, "the first name")
		done()
	})
}

// A key with an empty value is free to a look, and is not to a round.
func TestWaiterThatIsWokenInVain(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 1)
		f.Node(0).Client().Set(background, "x", "", time.Minute)
		l := f.locker()
		_, err := l.Lock(background, "x", redlock.Wait(5*time.Second))
		only(t, "Lock", err, redlock.ErrHeld)
		if n := l.asked(node.Acquire); n > 100 {
			t.Errorf("%d rounds in 5 s", n)
		}
	})
}

// Rounds that were lost in an outage do not slow a waiter that is woken after it.
func TestWokenAfterAnOutage(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 1)
		l := f.locker(redlock.WithRetry(func(int) time.Duration { return 5 * time.Second }))
		k, _ := f.locker().Lock(background, "x")
		l.each(func(s *spy) { s.cut = true })
		done := throng(t, 1, writes(l))
		time.Sleep(22 * time.Second)
		l.each(func(s *spy) { s.cut = false })
		for len(f.queued()) == 0 {
			time.Sleep(100 * ms)
		}
		began := time.Now()
		_ = k.Unlock(background)
		same(t, "served at once", done()[0].Sub(began) < 100*ms, true)
	})
}

// Tries do not queue behind a crowd that is woken.
func TestTryBesideAWokenCrowd(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 1)
		l, holder := f.locker(), f.locker()
		throng(t, 2000, func(name string) error { _, err := holder.Lock(background, name); return err })()
		done := throng(t, 2000, briefly(l.Locker))
		time.Sleep(500 * ms)
		l.each(func(s *spy) { s.back = 100 * ms })
		_ = holder.Close()
		began := time.Now()
		if _, err := l.TryLock(background, "other"); err != nil || time.Since(began) > 250*ms {
			t.Errorf("TryLock: %v after %v", err, time.Since(began))
		}
		done()
	})
}

// ForceUnlock waits for a slow node too, and is not sent long after its caller has gone.
func TestCrowdOfForceUnlocks(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 3)
		l := f.locker()
		throng(t, 1000, func(name string) error { _, err := l.Lock(background, name); return err })()
		time.Sleep(100 * ms)
		f.Node(2).Delay(100 * ms)
		done := throng(t, 999, func(name string) error { return l.ForceUnlock(background, name) })
		ctx, cancel := deadline(50 * ms)
		defer cancel()
		only(t, "ForceUnlock", l.ForceUnlock(ctx, "crowd/999"), context.DeadlineExceeded)
		done()
		time.Sleep(500 * ms)
		same(t, "keys", fmt.Sprint(f.Keys("crowd/*")), "map[crowd/999:[2]]")
	})
}
