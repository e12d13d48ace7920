package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// duringDowngrade calls f at any half millisecond of a Downgrade, and before and after it,
// while the nodes are well, one of them is not, requests leave slowly, or the token has to
// be written back. down returns the result of the Downgrade. In the end nothing may be left.
func duringDowngrade(t *testing.T, f func(t *testing.T, c *client, k *redlock.Lock, down func() error)) {
	for name, strike := range map[string]func(c *client){
		"well":       func(*client) {},
		"dead":       func(c *client) { c.links[0].die() },
		"hung":       func(c *client) { c.links[1].hang() },
		"slow":       func(c *client) { c.each(func(n *link) { n.set(func(w *weather) { w.stall = 2 * ms }) }) },
		"slow to go": func(c *client) { c.each(func(n *link) { n.set(func(w *weather) { w.halt = 2 * ms }) }) },
		"write-back": func(c *client) { c.servers[0].setCounter("x", 1<<62) },
	} {
		bubble(t, name, func(t *testing.T) {
			for half := range 60 {
				c := newClient(t, 5)
				k, err := c.TryLock(background, "x", redlock.Lease(ttl/2))
				must(t, k, err)
				time.Sleep(time.Second)
				strike(c)
				result := make(chan error, 1)
				time.AfterFunc(5*ms, func() { result <- k.Downgrade(background) })
				time.Sleep(time.Duration(half)*ms/2 + 1)
				f(t, c, k, func() error { return <-result })
				c.each((*link).clear)
				c.servers.quiet(t, fmt.Sprint("after ", time.Duration(half)*ms/2))
				c.idle(t)
				if t.Failed() {
					t.Fatal("after ", time.Duration(half)*ms/2)
				}
			}
		})
	}
}

// Unlock releases the lock, whichever value the nodes have. Another client can have it at
// once.
func TestUnlockDuringDowngrade(t *testing.T) {
	duringDowngrade(t, func(t *testing.T, c *client, k *redlock.Lock, down func() error) {
		only(t, "Unlock", k.Unlock(background))
		only(t, "Err", k.Err(), redlock.ErrReleased)
		other, err := c.servers.client(t).TryLock(background, "x")
		if err := down(); err != nil {
			only(t, "Downgrade", err, redlock.ErrReleased)
		}
		only(t, "Unlock of the next", must(t, other, err).Unlock(background))
	})
}

// Detach gives up the lock, or says that it does not.
func TestDetachDuringDowngrade(t *testing.T) {
	duringDowngrade(t, func(t *testing.T, c *client, k *redlock.Lock, down func() error) {
		value, err := k.Detach()
		if err != nil {
			only(t, "Detach", err, redlock.ErrConfig)
			only(t, "Downgrade", down())
			only(t, "Unlock", k.Unlock(background))
			return
		}
		only(t, "Err", k.Err(), redlock.ErrReleased)
		if err := down(); err != nil {
			only(t, "Downgrade", err, redlock.ErrReleased)
		}
		again, err := c.Resume(background, "x", value)
		only(t, "Unlock", must(t, again, err).Unlock(background))
	})
}

// After ExtendFor the lock is held for that long, before and after the Downgrade.
func TestExtendDuringDowngrade(t *testing.T) {
	duringDowngrade(t, func(t *testing.T, _ *client, k *redlock.Lock, down func() error) {
		began := time.Now()
		only(t, "ExtendFor", k.ExtendFor(background, ttl))
		if until := k.Until(); until.Before(began.Add(valid)) {
			t.Errorf("held for %v", until.Sub(began))
		}
		only(t, "Downgrade", down())
		only(t, "Unlock", k.Unlock(background))
	})
}

// Close releases the lock too.
func TestCloseDuringDowngrade(t *testing.T) {
	duringDowngrade(t, func(t *testing.T, c *client, k *redlock.Lock, down func() error) {
		only(t, "Close", c.Close())
		only(t, "Err", k.Err(), redlock.ErrReleased, redlock.ErrClosed)
		if err := down(); err != nil && err != redlock.ErrClosed {
			only(t, "Downgrade", err, redlock.ErrReleased, redlock.ErrClosed)
		}
	})
}

// If ctx ends, the lock is shared by then, or lost.
func TestDowngradeCancelled(t *testing.T) {
	won := 0
	bubble(t, "", func(t *testing.T) {
		for half := range 40 {
			c := newClient(t, 5)
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(time.Second)
			ctx, cancel := context.WithCancel(background)
			time.AfterFunc(time.Duration(half)*ms/2+1, cancel)
			err = k.Downgrade(ctx)
			if err == nil {
				won++
				only(t, "Unlock", k.Unlock(background))
			} else {
				only(t, "Downgrade", err, redlock.ErrLost, context.Canceled)
				only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
			}
			c.servers.quiet(t, fmt.Sprint("after ", half))
			c.idle(t)
		}
		if won == 0 || won == 40 {
			t.Errorf("%d of 40 won", won)
		}
	})
}

// If a majority has forgotten the lock, Unlock says so at any moment of a Downgrade.
func TestLossDuringDowngrade(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		for half := range 40 {
			c := newClient(t, 5)
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(time.Second)
			for _, s := range c.servers[1:4] {
				s.del("x")
			}
			result := make(chan error, 1)
			go func() { result <- k.Downgrade(background) }()
			time.Sleep(time.Duration(half)*ms/2 + 1)
			only(t, fmt.Sprint("Unlock after ", time.Duration(half)*ms/2), k.Unlock(background), redlock.ErrLost)
			if err := <-result; err == nil {
				t.Error("Downgrade of a lost lock")
			}
			c.servers.quiet(t, "Unlock")
			c.idle(t)
		}
	})
}

// ForceUnlock by another client ends the lock at once with WithRevocation, also in the
// middle of a Downgrade.
func TestForceUnlockDuringDowngrade(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 5)
		a, b := f.locker(redlock.WithRevocation()), f.locker()
		time.Sleep(time.Second)
		for half := range 40 {
			k, err := a.Lock(background, "x")
			must(t, k, err)
			time.Sleep(time.Second)
			result := make(chan error, 1)
			time.AfterFunc(5*ms, func() { result <- k.Downgrade(background) })
			time.Sleep(time.Duration(half)*ms/2 + 1)
			only(t, "ForceUnlock", b.ForceUnlock(background, "x"))
			time.Sleep(50 * ms)
			what := fmt.Sprint("after ", time.Duration(half)*ms/2)
			only(t, what, k.Err(), redlock.ErrLost)
			if err := <-result; err != nil {
				only(t, what+": Downgrade", err, redlock.ErrLost)
			}
			only(t, what+": Unlock", k.Unlock(background), redlock.ErrLost)
			unlock(t, b.writer(t))
			f.clean(what)
		}
	})
}

// After a Downgrade that failed, Released says whether others can take the lock, whichever
// value each node has.
func TestReleasedAfterDowngrade(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		failed := 0
		for code := range pow3(3) {
			c := newClient(t, 3)
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(time.Second)
			for i, rest := 0, code; i < 3; i, rest = i+1, rest/3 {
				fate := loss(rest % 3)
				c.links[i].set(func(w *weather) { w.lose = func(node.Request) loss { return fate } })
			}
			err = k.Downgrade(background)
			c.each((*link).clear)
			if err == nil {
				unlock(t, k)
				continue
			}
			failed++
			for _, what := range []string{"before Unlock", "after Unlock"} {
				free, err := k.Released(background)
				only(t, what, err)
				other, err := c.servers.client(t).TryLock(background, "x")
				same(t, fmt.Sprint(code, " ", what, ": Released"), free, err == nil)
				if err == nil {
					unlock(t, other)
				}
				only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
				time.Sleep(time.Second)
			}
			c.servers.quiet(t, fmt.Sprint(code))
		}
		same(t, "of 27, failed", failed, 20)
	})
}

// Unlock does not count nodes as released that were down when the Downgrade began: they have
// the old value.
func TestUnlockDuringDowngradeWithoutQuorum(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 5)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		c.each((*link).die, 0, 1)
		c.links[2].hang() // the Downgrade is not decided before its timeout
		result := make(chan error, 1)
		go func() { result <- k.Downgrade(background) }()
		time.Sleep(50 * ms)
		only(t, "Unlock", k.Unlock(background), redlock.ErrNoQuorum)
		only(t, "Downgrade", <-result, redlock.ErrReleased)
		c.each((*link).clear)
		c.servers.quiet(t, "Unlock")
		c.idle(t)
	})
}

// Unlock waits for the release of the old value also where the node has more to do, and was
// not asked for the Downgrade yet.
func TestUnlockDuringDowngradeOfBusyNodes(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 5)
		a, b := f.locker(), f.locker()
		unlock(t, b.writer(t)) // it is connected now
		k := a.writer(t)
		other := a.lock(background, "y")
		time.Sleep(time.Nanosecond) // its requests are on their way
		result := make(chan error, 1)
		go func() { result <- k.Downgrade(background) }()
		time.Sleep(time.Nanosecond)
		only(t, "Unlock", k.Unlock(background))
		unlock(t, b.writer(t))
		only(t, "Downgrade", <-result, redlock.ErrReleased)
		g := <-other
		unlock(t, must(t, g.k, g.err))
		f.clean("Unlock")
	})
}

// The Reason of a lock that was lost in a Downgrade names the nodes that did not agree. After
// a Downgrade that they agreed to, it does not name those that failed before.
func TestReasonAfterDowngrade(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		c.servers[0].del("x")
		c.servers[1].del("x")
		only(t, "Downgrade", k.Downgrade(background), redlock.ErrLost)
		same(t, "nodes named", fmt.Sprint(c.servers.nodeErrors(k.Reason())), "[0 1]")
		only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
		time.Sleep(time.Second)

		k, err = c.TryLock(background, "x", redlock.Lease(ttl))
		must(t, k, err)
		c.each((*link).hang)
		ctx, cancel := deadline(time.Second)
		defer cancel()
		only(t, "Extend", k.Extend(ctx), redlock.ErrNoQuorum, context.DeadlineExceeded)
		c.each((*link).clear)
		only(t, "Downgrade", k.Downgrade(background))
		time.Sleep(ttl)
		only(t, "Reason", k.Reason(), redlock.ErrLost)
		same(t, "nodes named", fmt.Sprint(c.servers.nodeErrors(k.Reason())), "[]")
	})
}

// The holder may have read the Until of an ExtendFor: writers stay out for that long.
func TestDowngradeAfterExtendFor(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x", redlock.Lease(time.Second))
		only(t, "ExtendFor", must(t, k, err).ExtendFor(background, ttl))
		until := k.Until()
		only(t, "Downgrade", k.Downgrade(background))
		time.Sleep(time.Until(until) - 1)
		only(t, "Err", k.Err())
		_, err = c.servers.client(t).TryLock(background, "x")
		only(t, "another writer", err, redlock.ErrHeld)
	})
}

// No Downgrade asks for more than the MaxTTL, or moves Until back.
func TestDowngradeKeepsUntil(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 3)
		for _, n := range f.Nodes() {
			n.Delay(0)
		}
		r := rand.New(rand.NewPCG(1, 2))
		for _, drift := range []float64{0.01, 0.2} {
			a := f.locker(redlock.WithDrift(drift))
			for i := range 12 {
				k, err := a.TryLock(background, fmt.Sprint(drift, i), redlock.Lease(time.Second))
				must(t, k, err)
				only(t, "ExtendFor", k.ExtendFor(background, ttl-time.Duration(i%2*r.IntN(5e9))))
				time.Sleep(time.Duration(i % 3 * r.IntN(1e9)))
				until := k.Until()
				only(t, "Downgrade", k.Downgrade(background))
				if k.Until().Before(until) {
					t.Fatal("Until moved back")
				}
				unlock(t, k)
			}
		}
	})
}
