package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// The Context has the values of the ctx of Lock, but not its deadline. Contexts that derive from it end exactly at Until.
func TestContext(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.must(locking(c, context.WithValue(c.ending(sec), key{}, "v"), redlock.Lease(ttl)))
		c.same("value", k.Context().Value(key{}), "v")
		_, has := k.Context().Deadline()
		c.that(!has, "it has a deadline")
		derived, cancel := context.WithTimeout(context.WithValue(k.Context(), key{}, 1), time.Hour)
		defer cancel()
		c.at(valid - 1)
		c.ok(errors.Join(k.Err(), k.Context().Err(), derived.Err()))
		<-derived.Done()
		c.took(valid)
		c.is(context.Cause(derived), redlock.ErrLost)
		c.until(k, valid)
	})
}

// firstLooks are the calls that must find a lock lost, whichever comes first.
var firstLooks = map[string]func(c *client, k *redlock.Lock){
	"Err":     func(c *client, k *redlock.Lock) { c.is(k.Err(), redlock.ErrLost) },
	"Context": func(c *client, k *redlock.Lock) { c.is(k.Context().Err(), canceled) },
	"Cause":   func(c *client, k *redlock.Lock) { c.is(context.Cause(k.Context()), redlock.ErrLost) },
	"Until":   func(c *client, k *redlock.Lock) { c.that(time.Until(k.Until()) <= 0, "Until is still to come") },
	"Extend":  func(c *client, k *redlock.Lock) { c.is(k.Extend(background), redlock.ErrLost) },
	"Unlock":  func(c *client, k *redlock.Lock) { c.is(k.Unlock(background), redlock.ErrLost) },
}

// At Until the lock is lost at the first look, even if the timer that ends it is late.
func TestTruthWithoutTheTimer(t *testing.T) {
	rows(t, modelled(3), firstLooks, func(c *client, look func(*client, *redlock.Lock)) {
		k := c.get(trying, redlock.Lease(ttl))
		redlock.StopTimer(k)
		c.at(valid)
		look(c, k)
		c.ended(k, redlock.ErrLost)
		c.clean()
	})
}

// A caller that learns that the lock is over finds its context ended too, whether the timer ended the lock
// or another caller.
func TestErrAndContextAgree(t *testing.T) {
	modelled(1, unobserved).play(t, func(c *client) {
		for range 300 {
			k := c.get(trying, redlock.Lease(ttl))
			var asked sync.WaitGroup
			for range 8 {
				asked.Go(func() {
					time.Sleep(time.Until(k.Until())) // as the timer
					c.ended(k, redlock.ErrLost)
				})
			}
			asked.Wait()
			time.Sleep(sec) // Its key expires.
		}
	})
}

// A nil or zero Lock, as a mock returns it, reports that there is no lock, and does not panic.
func TestNilLock(t *testing.T) {
	f := &fleet{T: t}
	for _, k := range []*redlock.Lock{nil, {}} {
		k.SetMinHold(sec)
		f.that(k.Name() == "" && k.Value() == "" && k.Token() == 0 && k.Until().IsZero(), "it has a name, a value, a token or a time")
		for _, err := range []error{
			k.Err(), k.Reason(), context.Cause(k.Context()), k.Unlock(background), k.Extend(background), k.ExtendFor(background, sec),
			k.Downgrade(background), errOf(k.Detach()), errOf(k.Released(background)),
		} {
			f.is(err, redlock.ErrNotHeld)
		}
	}
}

// collect runs the garbage collector until the clean-ups of all that is dropped have run. They run outside
// of the bubble, so the clock does not wait for them.
func collect() {
	for range 3 { // a clean-up may let go of more
		var ran atomic.Bool
		runtime.AddCleanup(new(*int), ran.Store, true)
		for runtime.GC(); !ran.Load(); {
			runtime.Gosched()
		}
	}
}

// A handle that is dropped without Unlock is not renewed any more. The lock lasts until its Until, since
// the program may have read that.
func TestDroppedHandle(t *testing.T) {
	rows(t, modelled(3), map[string]func(c *client){
		"the only one": func(c *client) { c.ok(c.err(locking)) },
		"the last of nested ones": func(c *client) {
			outer, _ := locking(c, background)
			c.ok(errOf(locking(c, outer.Context(), redlock.Reentrant())))
			c.unlock(outer)
		},
	}, func(c *client, drop func(*client)) {
		drop(c)
		collect()
		c.at(valid - 1)
		c.same("extensions and releases", c.count(node.Extend)+c.count(node.Release), 0)
		c.clean()
		told := c.events(redlock.LockForgotten, redlock.LockLost)
		if len(told) != 2 || told[0].Kind != redlock.LockForgotten || told[0].Name != "x" {
			c.Fatalf("events %v", told)
		}
		c.says(told[1].Err, "garbage collected")
	})
}

// A lock is not forgotten while anything of it is in use. Nor is it after an Unlock.
func TestNotDropped(t *testing.T) {
	rows(t, modelled(3), map[string]func(c *client, k *redlock.Lock) (kept any){
		"its Context":     func(_ *client, k *redlock.Lock) any { return k.Context() },
		"Done":            func(_ *client, k *redlock.Lock) any { return k.Context().Done() },
		"a nested handle": func(c *client, k *redlock.Lock) any { return c.nest(k) },
		"unlocked":        func(_ *client, k *redlock.Lock) any { return k.Unlock(background) },
		"a derived context": func(c *client, k *redlock.Lock) any {
			ctx, cancel := context.WithCancel(k.Context())
			c.Cleanup(cancel)
			return ctx
		},
	}, func(c *client, keep func(*client, *redlock.Lock) any) {
		k, err := locking(c, background)
		c.ok(err)
		kept := keep(c, k)
		collect()
		time.Sleep(2 * ttl)
		c.same("events", c.events(redlock.LockForgotten, redlock.LockLost), "[]")
		runtime.KeepAlive(kept)
	})
}

// A nested handle that is dropped counts as unlocked, and only once.
func TestDroppedNestedHandle(t *testing.T) {
	modelled(3).run(t, "of a held lock", func(c *client) {
		outer := c.hold()
		c.ok(errOf(locking(c, outer.Context(), redlock.Reentrant())))
		var freed atomic.Bool
		c.ok(c.Do(outer.Context(), "x", func(_ context.Context, k *redlock.Lock) error {
			runtime.AddCleanup(opaque.Value(k), freed.Store, true)
			return nil
		}, redlock.Reentrant()))
		collect()
		c.that(freed.Load(), "a nested handle is kept until the outer one ends")
		c.done(outer)
		c.same("events", c.events(redlock.LockForgotten, redlock.LockLost), "[]")
	})
	modelled(3).run(t, "of a lost lock, after its Unlock", func(c *client) {
		outer := c.hold()
		inner, _ := locking(c, outer.Context(), redlock.Reentrant())
		c.del("x", 0, 1)
		c.is(inner.Extend(background), redlock.ErrLost)
		c.is(inner.Unlock(background), redlock.ErrLost)
		collect()
		c.same("releases", c.count(node.Release), 0)
		c.is(outer.Unlock(background), redlock.ErrLost)
		c.same("releases", c.count(node.Release), 3)
	})
}

// The machine is suspended for longer than its lock lives. Go's clock has stood still, and another client
// may have had the lock. The first look must say so, and nothing is renewed.
func TestSuspended(t *testing.T) {
	for _, opt := range []redlock.LockOption{nil, redlock.Lease(ttl)} {
		rows(t, modelled(3), firstLooks, func(c *client, look func(*client, *redlock.Lock)) {
			k := c.get(trying, opt)
			time.Sleep(sec)
			c.suspend(ttl)
			look(c, k)
			c.ended(k, redlock.ErrLost)
			if opt != nil {
				c.at(ttl) // A lease leaves its keys, and these nodes have not counted the suspension.
			}
			c.clean()
			c.same("extensions", c.count(node.Extend), 0)
		})
		rows(t, modelled(3), map[string]func(c *client, ctx context.Context){
			"the ctx of Do": func(c *client, ctx context.Context) { c.is(ctx.Err(), canceled) },
			"who waits for it learns it within a heartbeat": func(c *client, ctx context.Context) {
				<-ctx.Done()
				c.within(0, heartbeat)
			},
		}, func(c *client, look func(*client, context.Context)) {
			c.is(c.Do(background, "x", func(ctx context.Context, _ *redlock.Lock) error {
				time.Sleep(sec)
				c.suspend(time.Hour)
				c.start()
				look(c, ctx)
				return nil
			}, opt), redlock.ErrLost)
			c.same("extensions", c.count(node.Extend), 0)
		})
	}
}

// Renewals that became due in a suspension do not go out at once.
func TestRenewalsAfterSleep(t *testing.T) {
	modelled(1, unobserved).run(t, "one bundle for each round trip", func(c *client) {
		other := c.client().get(trying, redlock.Lease(4*sec))
		c.set(takes(0, 0))
		c.holdMany(1200)
		c.set(takes(ms, ms))
		c.suspend(4 * sec)
		time.Sleep(heartbeat + 20*ms)
		bursts := make(map[int64]int)
		for _, at := range c.renewals() {
			bursts[at.Milliseconds()]++
		}
		c.same("renewals at a time", slices.Sorted(maps.Values(bursts)), "[176 256 256 256 256]")
		c.ok(other.Err()) // that client has a clock of its own
	})
	modelled(1, unobserved).run(t, "a short lock is not put behind long ones that can wait", func(c *client) {
		c.set(takes(0, 0))
		c.holdMany(5000)
		time.Sleep(3200 * ms)
		k := c.get(trying, redlock.TTL(600*ms))
		c.suspend(150 * ms)
		time.Sleep(2 * sec)
		c.ok(k.Reason())
	})
	modelled(1, unobserved).run(t, "a suspension from before the locks delays none", func(c *client) {
		c.set(takes(0, 0))
		c.suspend(sec)
		time.Sleep(time.Hour)
		c.holdMany(5000, redlock.TTL(600*ms))
		time.Sleep(700 * ms)
		c.that(!slices.ContainsFunc(c.kept, func(k *redlock.Lock) bool { return k.Err() != nil }), "locks were lost")
	})
}

// An observer gives the lock up when a renewal fails, which may be while that is being sent.
func TestUnlockFromObserver(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		var lock atomic.Pointer[redlock.Lock]
		var unlocked atomic.Bool
		c := f.plain(redlock.WithEarlyUnlock(), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.RenewEnded && e.Err != nil {
				unlocked.CompareAndSwap(false, lock.Load().Unlock(background) == nil)
			}
		}))
		f.embedded.Node(2).Kill()
		lock.Store(c.get(trying))
		f.embedded.Node(1).Kill()
		for range 5 { // until both are left out
			c.is(errOf(c.TryLock(background, "y")), redlock.ErrNoQuorum)
			time.Sleep(100 * ms)
		}
		time.Sleep(ttl)
		c.that(unlocked.Load(), "the Unlock of the observer has not returned")
	})
}

// The log has what callers cannot learn otherwise, once and at its level. It contains no lock value.
func TestLog(t *testing.T) {
	var text bytes.Buffer
	log := slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))
	modelled(3, redlock.WithLogger(log), unobserved).play(t, func(c *client) {
		c.masters[1].outrun(sec)
		c.unlock(c.get(locking, redlock.Meta("host-7")))
		c.must(c.Lock(background, "y", redlock.Meta("host-7")))
		c.set(faulty(errors.New("gone")))
		time.Sleep(ttl)
		c.ok(c.Close())
		for line, n := range map[string]int{
			`level=WARN msg="redlock: lock lost" name=y token=`:      1,
			`level=DEBUG msg="redlock: token written back" name=x `:  1,
			`level=DEBUG msg="redlock: renewal ended" name=y token=`: 1,
			`error="redlock: no quorum: 2 of 3 nodes did not vote`:   1,
			"acquire": 0, "release": 0, "host-7": 0, "INFO": 0, "ERROR": 0,
		} {
			c.that(strings.Count(text.String(), line) == n, "%q is not %d times in\n%s", line, n, &text)
		}
	})
}
