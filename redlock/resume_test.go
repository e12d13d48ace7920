package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// detached returns a lock that one Locker has detached, and the Locker that will resume
// it.
func detached(t *testing.T, n int, opts ...redlock.Option) (old *redlock.Lock, value string, a, b *client) {
	t.Helper()
	f := newFleet(n)
	a, b = f.client(t, opts...), f.client(t, opts...)
	k, err := a.TryLock(background, "x")
	must(t, k, err)
	time.Sleep(20 * ms)
	value, err = k.Detach()
	only(t, "Detach", err)
	same(t, "value", value, k.Value())
	return k, value, a, b
}

// Detach stops renewal and keeps the keys, even after Close. In its own process the lock
// counts as released.
func TestDetach(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		k, value, a, _ := detached(t, 3)
		only(t, "Err", k.Err(), redlock.ErrReleased)
		only(t, "cause", context.Cause(k.Context()), redlock.ErrReleased)
		only(t, "Unlock", k.Unlock(background), redlock.ErrReleased)
		only(t, "Extend", k.Extend(background), redlock.ErrReleased)
		_, err := k.Detach()
		only(t, "Detach again", err, redlock.ErrReleased)
		a.idle(t)
		began := time.Now()
		only(t, "Close", a.Close())
		took(t, "Close", began, 0)
		a.silent(t, 5*time.Second)
		same(t, "nodes", len(a.servers.have("x", value)), 3)
		same(t, "extends and releases", a.count(node.Extend)+a.count(node.Release), 0)
	})
	bubble(t, "of nothing", func(t *testing.T) {
		_, err := (*redlock.Lock)(nil).Detach()
		only(t, "Detach", err, redlock.ErrNotHeld)
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x", redlock.Lease(ttl))
		must(t, k, err)
		time.Sleep(ttl)
		_, err = k.Detach()
		only(t, "Detach", err, redlock.ErrLost)
	})
}

// A Detach at any half millisecond of a repairing renewal deletes no key.
func TestDetachRacesWithRenewal(t *testing.T) {
	for _, stall := range []time.Duration{0, 3 * ms} {
		bubble(t, stall.String(), func(t *testing.T) {
			for half := range 50 {
				c := newClient(t, 5)
				began := time.Now()
				k := c.patchy(t)
				at(began, 4*third-ms) // set again in the last round, and counted from now on
				c.each(func(n *link) { n.set(func(w *weather) { w.stall = stall }) })
				at(began, 3*third+third+time.Duration(half)*ms/2+1)
				value, err := k.Detach()
				only(t, "Detach", err)
				time.Sleep(time.Second)
				if on := c.servers.have("x", value); len(on) < 5 {
					t.Errorf("%v after the renewal began: on %v", time.Duration(half)*ms/2, on)
				}
				same(t, "releases", c.count(node.Release), 0)
				_ = c.Close()
				time.Sleep(ttl)
			}
		})
	}
}

// Resume replaces the value on every node, so the old handle cannot change the lock any
// more. The lock has a new value and a larger token.
func TestResume(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		old, value, a, b := detached(t, 5)
		began := time.Now()
		k, err := b.Resume(background, "x", value)
		must(t, k, err)
		took(t, "Resume", began, 12*ms)
		same(t, "Until", k.Until(), began.Add(valid))
		if k.Value() == value || k.Token() <= old.Token() {
			t.Errorf("value %s after %s, token %d after %d", k.Value(), value, k.Token(), old.Token())
		}
		time.Sleep(10 * ms)
		same(t, "nodes of the new value", len(b.servers.have("x", k.Value())), 5)
		_, err = a.Resume(background, "x", value)
		only(t, "second Resume", err, redlock.ErrLost)
		time.Sleep(time.Minute)
		only(t, "Err", k.Err())
		same(t, "nodes of the new value", len(b.servers.have("x", k.Value())), 5)
		same(t, "name", k.Name(), "x")
		again, err := k.Detach()
		only(t, "Detach", err)
		k, err = a.Resume(background, "x", again, redlock.Lease(5*time.Second))
		must(t, k, err)
		only(t, "Unlock", k.Unlock(background))
		a.servers.quiet(t, "Unlock")
		a.idle(t)
		b.idle(t)
	})
	bubble(t, "the holder lives", func(t *testing.T) {
		f := newFleet(3)
		a, b := f.client(t), f.client(t)
		old, err := a.TryLock(background, "x")
		must(t, old, err)
		time.Sleep(time.Second)
		k, err := b.Resume(background, "x", old.Value())
		must(t, k, err)
		<-old.Context().Done() // its next renewal says so
		only(t, "the old one", old.Err(), redlock.ErrLost)
		time.Sleep(20 * ms)
		same(t, "nodes of the new value", len(f.have("x", k.Value())), 3)
		time.Sleep(time.Minute)
		only(t, "Err", k.Err())
		only(t, "Unlock", k.Unlock(background))
		f.quiet(t, "Unlock")
	})
	bubble(t, "wrong", func(t *testing.T) {
		c := newClient(t, 3)
		_, err := c.Resume(background, "x", "")
		only(t, "no value", err, redlock.ErrConfig)
		_, err = c.Resume(background, "", "v")
		only(t, "no name", err, redlock.ErrConfig)
		_, err = c.Resume(background, "x", "v")
		only(t, "not held", err, redlock.ErrLost)
		c.servers.seize("x", time.Minute, 0, 1, 2)
		_, err = c.Resume(background, "x", "v")
		only(t, "held by another", err, redlock.ErrLost)
		same(t, "nodes of the other", len(c.servers.have("x", stranger)), 3)
		_ = c.Close()
		_, err = c.Resume(background, "x", "v")
		only(t, "closed", err, redlock.ErrClosed)
	})
}

// When Resume has returned, the old value is lost to everybody: also to one who is nearer to
// the nodes.
func TestResumeIsFinal(t *testing.T) {
	for name, strike := range map[string]func(*client){
		"all answer": func(*client) {},
		"two hang":   func(c *client) { c.each((*link).hang, 0, 1) },
	} {
		bubble(t, name, func(t *testing.T) {
			_, value, near, far := detached(t, 5)
			far.each(func(n *link) { n.take(20*ms, 20*ms) })
			strike(far)
			began := time.Now()
			k, err := far.Resume(background, "x", value)
			must(t, k, err)
			took(t, "Resume", began, 80*ms)
			_, err = near.Resume(background, "x", value)
			only(t, "Resume by the old value", err, redlock.ErrLost)
			time.Sleep(time.Second)
		})
	}
	// The lock is won by then: that wait takes neither the lock nor all of its time, and no
	// renewal is reported before the acquisition.
	for name, c := range map[string]struct{ lease, patience, took time.Duration }{
		"ctx ends":    {ttl, 50 * ms, 50 * ms},
		"short lease": {200 * ms, time.Hour, 101 * ms}, // 6 ms, and half of the 190 that are left
	} {
		bubble(t, name, func(t *testing.T) {
			var acquired atomic.Bool
			_, value, a, _ := detached(t, 5)
			b := a.servers.client(t, redlock.WithNodeTimeout(50*ms), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
				acquired.CompareAndSwap(false, e.Kind == redlock.AcquireEnded)
			}))
			time.AfterFunc(7*ms, func() { same(t, "AcquireEnded was emitted", acquired.Load(), true) })
			time.AfterFunc(ms, func() { b.each((*link).hang) })
			ctx, cancel := deadline(c.patience)
			defer cancel()
			began := time.Now()
			k, err := b.Resume(ctx, "x", value, redlock.Lease(c.lease))
			only(t, "Err", must(t, k, err).Err())
			took(t, "Resume", began, c.took)
			b.each((*link).clear)
			time.Sleep(time.Second)
		})
	}
}

// A Resume that fails puts the old value back wherever it was replaced. It can be
// repeated.
func TestResumeFails(t *testing.T) {
	for name, f := range map[string]struct {
		strike func(c *client)
		kind   error
	}{
		"dead":         {func(c *client) { c.each((*link).die, 0, 1, 2) }, redlock.ErrNoQuorum},
		"hung":         {func(c *client) { c.each((*link).hang, 0, 1, 2) }, redlock.ErrNoQuorum},
		"replies lost": {func(c *client) { c.each(loseAll, 0, 1, 2) }, redlock.ErrNoQuorum},
		"reordered": {func(c *client) {
			c.each(func(n *link) {
				n.set(func(w *weather) { w.there, w.timeout, w.reorder = 60*ms, 20*ms, true })
			}, 0, 1, 2)
		}, redlock.ErrNoQuorum},
		"gone from a majority": {func(c *client) {
			for _, i := range []int{0, 2, 4} {
				c.servers[i].del("x")
			}
		}, redlock.ErrLost},
		"gone from a majority, and one is dead": {func(c *client) {
			for _, i := range []int{0, 2, 4} {
				c.servers[i].del("x")
			}
			c.links[1].die()
		}, redlock.ErrLost},
	} {
		bubble(t, name, func(t *testing.T) {
			_, value, _, b := detached(t, 5)
			f.strike(b)
			_, err := b.Resume(background, "x", value)
			only(t, "Resume", err, f.kind)
			b.each((*link).clear)
			b.each(func(n *link) { n.take(ms, ms) })
			time.Sleep(time.Second)
			left := 5
			if f.kind == redlock.ErrLost {
				left = 2
			}
			same(t, "nodes of the old value", len(b.servers.have("x", value)), left)
			same(t, "values", len(b.servers.ours("")), left)
			b.idle(t)
			k, err := b.Resume(background, "x", value)
			if left < 3 {
				only(t, "Resume again", err, redlock.ErrLost)
				return
			}
			must(t, k, err)
			only(t, "Unlock", k.Unlock(background))
			b.servers.quiet(t, "Unlock")
		})
	}
}

// The old value keeps its time, whatever TTL the Resume that failed had.
func TestResumeFailsWithAShorterTTL(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		old, value, _, b := detached(t, 3)
		b.each(loseAll)
		_, err := b.Resume(background, "x", value, redlock.Lease(time.Second))
		only(t, "Resume", err, redlock.ErrNoQuorum)
		b.each((*link).clear)
		time.Sleep(time.Until(old.Until()) - 20*ms)
		k, err := b.Resume(background, "x", value)
		must(t, k, err)
	})
}

func loseAll(n *link) {
	n.set(func(w *weather) { w.lose = func(node.Request) loss { return lostReply } })
}

// Two resume a lock at one moment, and each is first on half of the nodes. Neither may say
// that it is lost, since both put it back. If its holder unlocks it meanwhile, nobody does.
func TestResumesOfOneMoment(t *testing.T) {
	for _, unlocked := range []bool{false, true} {
		bubble(t, fmt.Sprint("unlocked=", unlocked), func(t *testing.T) {
			f := newFleet(4)
			holder, a, b := f.client(t), f.client(t), f.client(t)
			k, err := holder.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(20 * ms)
			a.each(func(n *link) { n.take(9*ms, 9*ms) }, 1, 3)
			b.each(func(n *link) { n.take(9*ms, 9*ms) }, 0, 2)
			errs := make(chan error, 2)
			for _, c := range []*client{a, b} {
				go func() { _, err := c.Resume(background, "x", k.Value()); errs <- err }()
			}
			if unlocked {
				time.Sleep(5 * ms)
				only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
			}
			for range 2 {
				if err := <-errs; !unlocked || !errors.Is(err, redlock.ErrLost) {
					only(t, "Resume", err, redlock.ErrNoQuorum)
				}
			}
			time.Sleep(50 * ms)
			if unlocked {
				f.quiet(t, "Unlock")
				return
			}
			k, err = a.Resume(background, "x", k.Value())
			must(t, k, err)
		})
	}
}

// This is also so if Resume is cancelled or its Locker is closed, at any half
// millisecond, and if no majority has the token.
func TestResumeCancelled(t *testing.T) {
	for name, end := range map[string]func(c *client, cancel func()){
		"cancel": func(_ *client, cancel func()) { cancel() },
		"Close":  func(c *client, _ func()) { _ = c.Close() },
	} {
		bubble(t, name, func(t *testing.T) {
			won := 0
			for half := range 40 {
				_, value, a, b := detached(t, 5)
				b.servers[0].setCounter("x", 1<<62) // makes a write-back necessary
				ctx, cancel := context.WithCancel(background)
				time.AfterFunc(time.Duration(half)*ms/2+1, func() { end(b, cancel) })
				k, err := b.Resume(ctx, "x", value)
				cancel()
				if err == nil {
					won++
					time.Sleep(time.Second)
				} else {
					kind := context.Canceled
					if name == "Close" {
						kind = redlock.ErrClosed
					}
					only(t, fmt.Sprint("Resume ended after ", time.Duration(half)*ms/2), err, kind)
					time.Sleep(time.Second)
					same(t, "nodes of the old value", len(b.servers.have("x", value)), 5)
					k, err = a.Resume(background, "x", value)
					must(t, k, err)
				}
				_ = k.Unlock(background)
				b.servers.quiet(t, "Unlock")
				_, _ = a.Close(), b.Close()
			}
			if won == 0 || won == 40 {
				t.Errorf("%d of 40 won", won)
			}
		})
	}
}
