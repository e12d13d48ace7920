package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// throng starts n calls, a microsecond apart, each with a name of its own. The function that it returns
// waits for them, and says when each has returned.
func (f *fleet) throng(n int, call func(name string) error) (done func() []time.Time) {
	var all sync.WaitGroup
	var failed sync.Once
	ends := make([]time.Time, n)
	for i := range n {
		all.Go(func() {
			if err := call(fmt.Sprint("crowd/", i)); err != nil {
				failed.Do(func() { f.Errorf("call %d: %v", i, err) })
			}
			ends[i] = time.Now()
		})
		time.Sleep(time.Microsecond)
	}
	return func() []time.Time {
		all.Wait()
		return ends
	}
}

// briefly is a call that takes a lock, and releases it at once. keeping is one that keeps it.
func (c *client) briefly(opts ...redlock.LockOption) func(name string) error {
	return func(name string) error {
		return c.Do(background, name, func(context.Context, *redlock.Lock) error { return nil }, opts...)
	}
}

func (c *client) keeping(name string) error { return c.must(c.Lock(background, name)).Err() }

// unless is err, or nil if that is of the kind that was expected.
func unless(expected, err error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return cmp.Or(err, errors.New("no error"))
}

func last(times []time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// R7: who waits at the gate costs the nodes nothing, and loses no validity.
func TestGateServesInOrder(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	modelled(3, unobserved).play(t, func(c *client) {
		c.set(takes(20*ms, 20*ms))
		done := c.throng(3000, func(name string) error {
			if left := time.Until(c.must(c.Lock(background, name)).Until()); left < valid-100*ms {
				return fmt.Errorf("valid for %v", left)
			}
			return nil
		})
		c.same("rounds before the first answer", len(c.rounds()), 256)
		ends := done()
		for i, end := range ends[1:] {
			c.that(ends[i].Sub(end) < ms, "call %d was served %v after the next", i, ends[i].Sub(end)) // links keep requests 1 ns apart
		}
		c.same("rounds", len(c.rounds()), 3000)
		c.same("round trips, with 512 at a time after the first", int(c.elapsed()/(40*ms)), 7)
	})
}

// Calls that do not wait are not held up by a crowd at the gate. Those that wait keep their limits.
func TestBesideACrowd(t *testing.T) {
	modelled(3, unobserved).play(t, func(c *client) {
		const trip = 100 * ms
		held, value := c.must(c.Lock(background, "held")), c.detach(c.hold())
		c.set(takes(trip/2, trip/2))
		done := c.throng(6000, func(name string) error {
			if _, err := c.Lock(background, name); err != redlock.ErrClosed {
				return err
			}
			return nil
		})
		returned := func(most time.Duration, err error, want ...error) {
			c.Helper()
			c.is(err, want...)
			c.within(0, most+ms)
			c.start()
		}
		c.start()
		returned(trip, held.Extend(background))
		returned(trip, held.Unlock(background))
		returned(2*trip, c.err(resuming(value)))
		returned(2*trip, errOf(c.TryLock(background, "tried")))
		returned(2*trip, errOf(c.Lock(background, "once", redlock.Wait(0))))
		returned(30*ms, errOf(c.Lock(background, "late", redlock.Wait(30*ms))), redlock.ErrNoQuorum)
		returned(30*ms, errOf(c.Semaphore("late", 2).Acquire(background, redlock.Wait(30*ms))), redlock.ErrNoQuorum)
		returned(30*ms, errOf(multilock.New(c.Locker, "late", "too").Lock(background, redlock.Wait(30*ms))), redlock.ErrNoQuorum)
		returned(30*ms, errOf(c.Lock(c.ending(30*ms), "late")), expired)
		c.same("requests of those who gave up", len(c.requests(func(s sent) bool { return s.Key == "late" })), 0)
		c.that(len(c.rounds()) < 5500, "the crowd is gone")
		err := c.Close()
		done()
		returned(2*nodeTimeout, err)
	})
}

// The nodes serve one request after the other, and fewer in a node timeout than the gate lets in at first.
func TestGateAdapts(t *testing.T) {
	modelled(1, unobserved).play(t, func(c *client) {
		var mu sync.Mutex
		var free time.Time
		c.set(func(w *weather) {
			w.timeout = time.Hour // as long as a node answers
			w.delay = func(node.Request) (there, back time.Duration) {
				mu.Lock()
				defer mu.Unlock()
				free = last([]time.Time{free, time.Now()}).Add(5 * ms)
				return time.Until(free), 0
			}
		})
		defer c.throng(3000, c.briefly())()
		time.Sleep(15 * sec)
		c.start()
		c.get(trying)
		c.within(0, 3*nodeTimeout)
	})
}

// In an outage the calls of a crowd ask one after the other. Those who have given up are in nobody's way.
func TestCrowdInAnOutage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	rows(t, modelled(3, unobserved), map[string]func(c *client, name string) error{
		"locks":   func(c *client, name string) error { return c.briefly()(name) },
		"permits": func(c *client, name string) error { return errOf(c.Semaphore(name, 2).Acquire(background)) },
		"sets": func(c *client, name string) error {
			return errOf(multilock.New(c.Locker, name, name+"/2").Lock(background))
		},
	}, func(c *client, call func(*client, string) error) {
		c.set(dead, 1, 2)
		c.throng(1000, func(name string) error {
			err := errOf(c.Lock(background, name, redlock.Wait(sec)))
			c.blames(err, 1, 2)
			return unless(redlock.ErrNoQuorum, err)
		})()
		done := c.throng(1000, func(name string) error { return call(c, name) })
		time.Sleep(5 * sec)
		asked := func() int { return c.asked(node.Acquire) + c.asked(node.AcquireAll) + c.asked(node.Slots) }
		before := asked()
		time.Sleep(10 * sec)
		c.that(50 <= asked()-before && asked()-before <= 2000, "%d rounds in 10 s", asked()-before)
		c.start()
		c.is(c.err(trying), redlock.ErrNoQuorum)
		c.took(0)
		c.set(well)
		done()
		c.within(0, 500*ms)
	})
	// A call that begins with the queues still makes a round of its own, and so can say what is wrong.
	modelled(3, every(time.Minute)).run(t, "Fair", func(c *client) {
		c.set(dead, 1, 2)
		ctx := c.ending(70 * sec)
		defer c.throng(100, func(name string) error { return unless(expired, errOf(c.Lock(ctx, name))) })()
		time.Sleep(61 * sec)
		c.blames(c.err(fairly, redlock.Wait(sec)), 1, 2)
	})
}

// A node that refuses some names makes no outage for the others.
func TestTroubledNameBesideOthers(t *testing.T) {
	scripted(3, every(500*ms)).play(t, func(c *client) {
		c.embedded.Node(1).Kill()
		ctx := c.ending(4 * sec)
		defer c.throng(50, func(name string) error {
			c.embedded.Node(2).Client().LPush(background, name, "no lock")
			return unless(expired, errOf(c.Lock(ctx, name)))
		})()
		time.Sleep(2 * sec)
		c.embedded.Node(0).Client().LPush(background, "x", "no lock either")
		c.start()
		waits := c.queue(locking)
		c.del("x", 0)
		waits.lock()
		c.within(0, sec)
	})
}

// R7: a request may wait for the batch before it, and for its script to be sent.
func TestNodesFarAway(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		c := f.plain()
		c.distance(110 * ms)
		for _, n := range []int{1, 2, 10, 600} {
			c.throng(n, func(name string) error {
				k := c.must(c.TryLock(background, name))
				time.Sleep(20 * ms)
				return k.Unlock(background)
			})()
		}
		c.same("nodes left out", c.events(redlock.NodeDown), "[]")
	})
}

// Tries do not queue behind a crowd that is woken.
func TestTryBesideAWokenCrowd(t *testing.T) {
	t.Parallel()
	scripted(1, unobserved).play(t, func(c *client) {
		holder := c.client(unobserved)
		c.throng(2000, holder.keeping)()
		defer c.throng(2000, c.briefly())()
		time.Sleep(500 * ms)
		c.set(takes(0, 100*ms))
		c.ok(holder.Close())
		c.start()
		c.get(trying)
		c.within(0, 250*ms)
	})
}

// ForceUnlock waits for a slow node too, and deletes nothing if its caller has gone before that has answered.
func TestCrowdOfForceUnlocks(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	scripted(3).play(t, func(c *client) {
		c.throng(1000, c.keeping)()
		time.Sleep(100 * ms)
		c.embedded.Node(2).Delay(100 * ms)
		done := c.throng(999, func(name string) error { return c.ForceUnlock(background, name) })
		c.is(c.ForceUnlock(c.ending(50*ms), "crowd/999"), expired)
		done()
		time.Sleep(500 * ms)
		c.same("keys", c.embedded.Keys("crowd/*"), "map[crowd/999:[0 1 2]]")
	})
}

// using is a call for a throng that holds x for d.
func (c *client) using(take way, d time.Duration, opts ...redlock.LockOption) func(string) error {
	return func(string) error {
		k := c.get(take, opts...)
		time.Sleep(d)
		return k.Unlock(background)
	}
}

// R13: one look does for all waiters of a Locker. Those that are in no queue yet keep their order, also if they came before the
// Locker listened and knew the clocks.
func TestCrowdAtOneName(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	scripted(1).play(t, func(c *client) {
		k := c.client().get(locking)
		c.is(c.err(trying), redlock.ErrHeld)
		c.distance(10 * ms)
		done := c.throng(300, c.using(fairly, 0))
		time.Sleep(500 * ms)
		other, before := c.throng(1, c.client().using(fairly, 0)), c.asked(node.Poll)
		time.Sleep(4 * heartbeat)
		c.same("looks", c.asked(node.Poll)-before, 4)
		c.unlock(k)
		c.that(slices.IsSortedFunc(slices.Concat(done(), other()), time.Time.Compare), "not served in their order")
	})
}

// Who gives up behind the front says what the front has found.
func TestGivingUpInACrowd(t *testing.T) {
	type row struct {
		take way
		wait time.Duration
		want error
	}
	rows(t, scripted(1), map[string]row{
		"before the first answer": {fairly, ms, redlock.ErrHeld},
		"held":                    {fairly, 200 * ms, redlock.ErrHeld},
		"in a quarantine":         {locking, 7 * sec, redlock.ErrNoQuorum},
	}, func(c *client, r row) {
		c.ok(c.briefly(redlock.Fair())("listens"))
		c.client().hold()
		done := c.throng(200, func(string) error { return unless(r.want, c.err(r.take, redlock.Wait(r.wait-c.elapsed()))) })
		time.Sleep(300 * ms)
		c.ok(c.embedded.Node(0).RestartEmpty())
		done()
		c.that(!slices.ContainsFunc(c.events(redlock.WaitStarted), func(e redlock.Event) bool { return e.Err == nil }), "a WaitStarted has no reason")
	})
}

// R15: a writer bars later readers, however many earlier ones its Locker has. With Fair it waits for all of those.
func TestWriterBehindACrowdOfReaders(t *testing.T) {
	rows(t, scripted(1), map[string]redlock.LockOption{"plain": nil, "Fair": redlock.Fair()}, func(a *client, opt redlock.LockOption) {
		b := a.client()
		k, readers := b.get(locking), a.throng(300, a.using(reading, 50*ms, opt))
		time.Sleep(200 * ms)
		writer := a.throng(1, a.using(fairly, 0))
		time.Sleep(200 * ms)
		late := a.throng(1, b.using(reading, 50*ms, redlock.Fair()))
		time.Sleep(200 * ms)
		a.unlock(k)
		read, written := last(readers()), writer()[0]
		a.that(written.Before(late()[0]), "the later reader came before the writer")
		a.that(opt == nil || read.Before(written), "the writer came before earlier readers")
	})
}
