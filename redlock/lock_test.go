package redlock_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// The Context has the values of the ctx of Lock, but does not end with it. It ends before Unlock waits, and
// later events do not change its cause.
func TestContext(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.must(locking(c, context.WithValue(c.ending(sec), key{}, "v")))
		c.same("value", k.Context().Value(key{}), "v")
		_, has := k.Context().Deadline()
		c.that(!has, "it has a deadline")
		c.at(2 * sec)
		c.ok(errors.Join(k.Err(), k.Context().Err(), k.Reason()))
		unlocked := begin(k.Unlock)
		<-k.Context().Done()
		c.took(2 * sec)
		c.ok(unlocked())
		time.Sleep(ttl)
		c.ended(k, ErrReleased)
		c.is(k.Extend(background), ErrReleased)
		c.same("extensions", c.count(node.Extend), 0)
	})
}

// R11: a Lease is not renewed, and ends exactly at Until. Contexts that derive from its Context end then too.
func TestContextEndsAtUntil(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.get(trying, Lease(ttl))
		derived, cancel := context.WithTimeout(context.WithValue(k.Context(), key{}, 1), time.Hour)
		defer cancel()
		c.at(valid - 1)
		c.ok(errors.Join(k.Err(), k.Context().Err(), derived.Err()))
		<-derived.Done()
		c.took(valid)
		c.is(context.Cause(derived), ErrLost)
		c.ended(k, ErrLost)
		c.until(k, valid)
		c.clean()
		for _, err := range []error{k.Extend(background), errOf(k.Detach()), k.Unlock(background), k.Unlock(background)} {
			c.is(err, ErrLost)
		}
		c.same("extensions", c.count(node.Extend), 0)
	})
}

// firstLooks are the calls that must find a lock lost, whichever comes first.
var firstLooks = map[string]func(c *client, k *Lock){
	"Err":     func(c *client, k *Lock) { c.is(k.Err(), ErrLost) },
	"Context": func(c *client, k *Lock) { c.is(k.Context().Err(), canceled) },
	"Cause":   func(c *client, k *Lock) { c.is(context.Cause(k.Context()), ErrLost) },
	"Until":   func(c *client, k *Lock) { c.that(time.Until(k.Until()) <= 0, "Until is still to come") },
	"Extend":  func(c *client, k *Lock) { c.is(k.Extend(background), ErrLost) },
	"Unlock":  func(c *client, k *Lock) { c.is(k.Unlock(background), ErrLost) },
}

// At Until the lock is lost at the first look, even if the timer that ends it is late.
func TestTruthWithoutTheTimer(t *testing.T) {
	rows(t, modelled(3), firstLooks, func(c *client, look func(*client, *Lock)) {
		k := c.get(trying, Lease(ttl))
		StopTimer(k)
		c.at(valid)
		look(c, k)
		c.ended(k, ErrLost)
		c.clean()
	})
}

// A caller that learns that the lock is over finds its context ended too, whether the timer ended the lock
// or another caller.
func TestErrAndContextAgree(t *testing.T) {
	modelled(1, unobserved).play(t, func(c *client) {
		for range 300 {
			k := c.get(trying, Lease(ttl))
			var asked sync.WaitGroup
			for range 8 {
				asked.Go(func() {
					time.Sleep(time.Until(k.Until())) // as the timer
					c.ended(k, ErrLost)
				})
			}
			asked.Wait()
			synctest.Wait() // it is released
		}
	})
}

// A nil *Lock reports that there is no lock, and does not panic.
func TestNilLock(t *testing.T) {
	f, k := &fleet{T: t}, (*Lock)(nil)
	f.that(k.Name() == "" && k.Value() == "" && k.Token() == 0 && k.Until().IsZero(), "it has a name, a value, a token or a time")
	for _, err := range []error{
		k.Err(), k.Reason(), context.Cause(k.Context()), k.Unlock(background), k.Extend(background), k.ExtendFor(background, sec),
		k.Downgrade(background), errOf(k.Detach()), errOf(k.Released(background)),
	} {
		f.is(err, ErrNotHeld)
	}
}

// Reason says why a lock was lost, and which nodes were involved. A suspension is the reason if it has used
// up the time of the lock, and only then.
func TestReason(t *testing.T) {
	type row struct {
		take  way
		lose  func(c *client)
		says  string
		nodes []int
	}
	nothing := func(*client) {}
	napping := func(lose func(*client)) func(*client) {
		return func(c *client) {
			c.suspend(60 * ms)
			lose(c)
		}
	}
	rows(t, modelled(3), map[string]row{
		"nodes stopped":     {locking, func(c *client) { c.set(hung, 1, 2) }, "no answer in time", []int{1, 2}},
		"key deleted":       {locking, func(c *client) { c.del("x", 0, 2) }, "deleted", []int{0, 2}},
		"taken by force":    {locking, func(c *client) { c.seize(time.Hour) }, "somebody else", []int{0, 1}},
		"suspended":         {locking, func(c *client) { c.suspend(time.Hour) }, "suspended for 1h", nil},
		"a nap, and taken":  {locking, napping(func(c *client) { c.seize(ttl) }), "somebody else", []int{0, 1}},
		"a nap, and outage": {locking, napping(func(c *client) { c.set(dead) }), "refused", []int{0, 1, 2}},
		"Lease":             {locking.with(Lease(ttl)), nothing, "Lease", nil},
		"MaxHold":           {locking.with(MaxHold(sec)), nothing, "MaxHold", nil},
	}, func(c *client, r row) {
		k := c.get(r.take)
		r.lose(c)
		<-k.Context().Done()
		c.ended(k, ErrLost)
		c.is(k.Reason(), ErrLost)
		c.says(k.Reason(), r.says)
		c.blames(k.Reason(), r.nodes...)
	})
}

// A program that has read Until may rely on it. So if a lock is lost earlier, a minority that still has it
// keeps others out until then. After an Unlock this is not necessary.
func TestLostKeysStayUntilUntil(t *testing.T) {
	for _, unlocks := range []bool{false, true} {
		rows(t, modelled(5), map[string]func(c *client, k *Lock){
			"renewal":   func(_ *client, k *Lock) { <-k.Context().Done() },
			"Extend":    func(c *client, k *Lock) { c.is(k.Extend(background), ErrLost) },
			"Downgrade": func(c *client, k *Lock) { c.is(k.Downgrade(background), ErrLost) },
		}, func(c *client, lose func(*client, *Lock)) {
			defer c.clean()
			k := c.get(trying)
			c.at(sec)
			c.del("x", 0, 1, 2)
			lose(c, k)
			c.ended(k, ErrLost)
			c.until(k, c.elapsed())
			if unlocks {
				c.is(k.Unlock(background), ErrLost)
				return
			}
			c.at(valid - ms)
			c.same("nodes where the name is free", c.have(""), "[0 1 2]")
		})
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
			c.ok(errOf(locking(c, outer.Context(), Reentrant())))
			c.unlock(outer)
		},
	}, func(c *client, drop func(*client)) {
		drop(c)
		collect()
		c.at(valid - 1)
		c.same("extensions and releases", c.count(node.Extend)+c.count(node.Release), 0)
		c.clean()
		told := c.events(LockForgotten, LockLost)
		if len(told) != 2 || told[0].Kind != LockForgotten || told[0].Name != "x" {
			c.Fatalf("events %v", told)
		}
		c.says(told[1].Err, "dropped")
	})
}

// A lock is not forgotten while anything of it is in use. Nor is it after an Unlock.
func TestNotDropped(t *testing.T) {
	rows(t, modelled(3), map[string]func(c *client, k *Lock) (kept any){
		"its Context":     func(_ *client, k *Lock) any { return k.Context() },
		"Done":            func(_ *client, k *Lock) any { return k.Context().Done() },
		"a nested handle": func(c *client, k *Lock) any { return c.nest(k) },
		"unlocked":        func(_ *client, k *Lock) any { return k.Unlock(background) },
		"a derived context": func(c *client, k *Lock) any {
			ctx, cancel := context.WithCancel(k.Context())
			c.Cleanup(cancel)
			return ctx
		},
	}, func(c *client, keep func(*client, *Lock) any) {
		k, err := locking(c, background)
		c.ok(err)
		kept := keep(c, k)
		collect()
		time.Sleep(2 * ttl)
		c.same("events", c.events(LockForgotten, LockLost), "[]")
		runtime.KeepAlive(kept)
	})
}

// A nested handle that is dropped counts as unlocked, and only once.
func TestDroppedNestedHandle(t *testing.T) {
	modelled(3).run(t, "of a held lock", func(c *client) {
		outer := c.hold()
		c.ok(errOf(locking(c, outer.Context(), Reentrant())))
		var freed atomic.Bool
		c.ok(c.Do(outer.Context(), "x", func(_ context.Context, k *Lock) error {
			runtime.AddCleanup(k, freed.Store, true)
			return nil
		}, Reentrant()))
		collect()
		c.that(freed.Load(), "a nested handle is kept until the outer one ends")
		c.done(outer)
		c.same("events", c.events(LockForgotten, LockLost), "[]")
	})
	modelled(3).run(t, "of a lost lock, after its Unlock", func(c *client) {
		outer := c.hold()
		inner, _ := locking(c, outer.Context(), Reentrant())
		c.del("x", 0, 1)
		c.is(inner.Extend(background), ErrLost)
		c.is(inner.Unlock(background), ErrLost)
		collect()
		c.same("releases", c.count(node.Release), 0)
		c.is(outer.Unlock(background), ErrLost)
		c.same("releases", c.count(node.Release), 3)
	})
}
