package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var forAnHour = redlock.Lease(time.Hour)

// unreleased fails unless err is an UnreleasedError with exactly these names.
func (f *fleet) unreleased(err error, names ...string) {
	f.Helper()
	unreleased, ok := errors.AsType[*redlock.UnreleasedError](err)
	if !ok || !errors.Is(err, redlock.ErrUnreleased) {
		f.Fatalf("error %v, want an UnreleasedError", err)
	}
	f.same("unreleased names", unreleased.Names, names)
}

// noneTaken fails if any node has a key that matches pattern.
func (f *fleet) noneTaken(pattern string) {
	f.Helper()
	f.same("keys that are left", len(f.embedded.Keys(pattern)), 0)
}

func (f *fleet) strikeNodes(fault func(*redlocktest.Node), which ...int) {
	for _, n := range pick(f.embedded.Nodes(), which) {
		fault(n)
	}
}

// holdAtOnce takes the names "many/0" and so on.
func (c *client) holdAtOnce(count int, opts ...redlock.LockOption) {
	var calls sync.WaitGroup
	for i := range count {
		calls.Go(func() { c.must(c.Lock(background, fmt.Sprint("many/", i), opts...)) })
	}
	calls.Wait()
}

func TestEveryCloseWaitsForTheReleases(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		c := f.plain()
		k := c.hold(forAnHour)
		go c.Close()
		<-k.Context().Done()
		c.ok(c.Close())
		c.noneTaken("x")
	})
}

// The slow node needs several node timeouts, and the others decide each release long before.
func TestCloseGoesOnWhileANodeAnswers(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for name, unlocksFirst := range map[string]bool{"held": false, "just unlocked": true} {
		scripted(3).run(t, name, func(f *client) {
			c := f.plain(unobserved)
			c.holdAtOnce(400, forAnHour)
			time.Sleep(100 * ms)
			c.embedded.Node(2).Delay(100 * ms)
			if unlocksFirst {
				for _, k := range c.kept {
					go k.Unlock(background)
				}
				time.Sleep(50 * ms)
			}
			c.ok(c.Close())
			c.noneTaken("many/*")
		})
	}
	// The Locker cannot flush these nodes, so each release must itself forbid them to put it off.
	scripted(3).run(t, "Redis nodes of the user", func(c *client) {
		c.holdAtOnce(400)
		time.Sleep(100 * ms)
		c.embedded.Node(2).Delay(100 * ms)
		c.ok(c.Close())
		c.noneTaken("many/*")
	})
	modelled(1).run(t, "nodes of the user", func(f *client) {
		c := f.through(func(_ int, n *link) node.Node { return &serialNode{Node: n.to} })
		c.holdAtOnce(600)
		c.ok(c.Close())
		c.empty()
	})
}

// A dead minority is neither slow nor an error. A long key that stays there is reported.
func TestShutdownBesideADeadMinority(t *testing.T) {
	rows(t, scripted(3), map[string]func(*redlocktest.Node){"cut off": (*redlocktest.Node).Cut, "killed": (*redlocktest.Node).Kill},
		func(f *client, fault func(*redlocktest.Node)) {
			c := f.plain(redlock.WithNodeNames("a", "b", "c"))
			c.must(c.Lock(background, "short"))
			c.hold(forAnHour)
			c.strikeNodes(fault, 2)
			c.ok(c.Shutdown(background))
			c.within(0, nodeTimeout)
			c.same("reports", len(c.events(redlock.ReleaseAbandoned)), 1)
			c.same("node", c.last(redlock.ReleaseAbandoned).Node, "c")
			c.unreleased(c.last(redlock.ReleaseAbandoned).Err, "x")
		})
}

func TestCloseNamesTheLongLocksThatStayTaken(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		c := f.plain(redlock.WithKeyPrefix("app:"), redlock.WithNodeNames("node1", "node2", "node3"))
		c.must(c.Lock(background, "short"))
		c.must(c.Semaphore("pool", 1).Acquire(background, forAnHour))
		c.must(c.RLock(background, "read", forAnHour))
		c.ok(c.must(c.Lock(background, "extended")).ExtendFor(background, time.Hour))
		c.ok(errOf(c.must(c.Lock(background, "detached", forAnHour)).Detach()))
		c.hold(forAnHour)
		c.strikeNodes((*redlocktest.Node).Cut, 1, 2)

		err := c.Close()
		c.took(nodeTimeout)
		c.unreleased(err, "extended", "pool:{pool}:permit:0", "read", "x")
		c.blames(errors.Unwrap(err), 1, 2)
		c.same("the second Close", c.Close(), err)
		c.unreleased(c.Shutdown(background), "extended", "pool:{pool}:permit:0", "read", "short", "x")
	})
}

// Each row leaves the key x to nobody while the nodes do not answer.
func TestShutdownWaitsThroughAnOutage(t *testing.T) {
	cut := func(c *client) { c.strikeNodes((*redlocktest.Node).Cut) }
	ways := map[string]func(c *client){
		"held": func(c *client) {
			c.hold(forAnHour)
			cut(c)
		},
		"the release of a Do has failed": func(c *client) {
			c.ok(c.Do(background, "x", func(context.Context, *redlock.Lock) error {
				time.Sleep(20 * ms)
				cut(c)
				return nil
			}, forAnHour))
		},
		"a call was cancelled in flight": func(c *client) {
			c.ok(c.Ready(background))
			time.Sleep(20 * ms)
			c.strikeNodes((*redlocktest.Node).CutOut)
			c.is(errOf(c.Lock(cancelled(20*ms), "x", forAnHour)), canceled, errOwn)
		},
	}
	rows(t, scripted(3), ways, func(f *client, leave func(*client)) {
		c := f.plain()
		leave(c)
		time.AfterFunc(20*sec, func() { c.strikeNodes((*redlocktest.Node).Mend, 0, 1) })
		time.AfterFunc(20*sec+900*ms, func() { c.strikeNodes((*redlocktest.Node).Mend, 2) })
		c.start()
		c.ok(c.Shutdown(c.ending(time.Minute)))
		c.within(20*sec, 23*sec)
		c.noneTaken("x")
	})
	rows(t, scripted(3), ways, func(f *client, leave func(*client)) {
		c := f.plain()
		leave(c)
		c.start()
		err := c.Shutdown(c.ending(5 * sec))
		c.within(5*sec, 5*sec+nodeTimeout)
		c.unreleased(err, "x")
		c.is(err, expired)
		c.unreleased(c.Close(), "x")
	})
}

func TestShutdown(t *testing.T) {
	modelled(3).run(t, "releases even if ctx has ended", func(c *client) {
		c.hold()
		c.ok(c.Shutdown(cancelled(0)))
		c.empty()
	})
	modelled(3).run(t, "waits only until the keys have expired", func(c *client) {
		c.hold()
		c.set(dead)
		c.ok(c.Shutdown(background))
		c.within(ttl, ttl+sec)
	})
	modelled(3).run(t, "does not wait for a fault that somebody must correct", func(c *client) {
		c.hold()
		c.set(broken(errOwn))
		c.unreleased(c.Shutdown(background), "x")
		c.within(0, 10*ms)
	})
	modelled(3).run(t, "owes nothing to nodes that have rejected the attempt", func(c *client) {
		c.set(broken(errOwn))
		c.is(c.err(trying), redlock.ErrNoQuorum)
		c.ok(c.Shutdown(background))
	})
	modelled(3).run(t, "owes nothing for Ready", func(c *client) {
		c.set(mute)
		c.is(c.Ready(background), redlock.ErrNoQuorum)
		c.start()
		c.ok(c.Shutdown(background))
		c.within(0, nodeTimeout)
	})
	modelled(3).run(t, "each call has its own ctx, and Close waits for them all", func(c *client) {
		c.hold()
		c.set(faulty(errOwn))
		c.setAfter(5*sec, well)
		patient := begin(c.Shutdown)
		c.unreleased(c.Shutdown(c.ending(sec)), "x")
		c.took(sec)
		c.ok(c.Close())
		c.within(5*sec, 5*sec+300*ms)
		c.empty()
		c.ok(patient())
	})
	modelled(3).run(t, "leaves only the rest of a MinHold", func(c *client) {
		c.hold(redlock.MinHold(8 * sec))
		c.set(faulty(errOwn))
		c.setAfter(5*sec, well)
		c.ok(c.Shutdown(background))
		c.that(7900*ms < c.expiry(0) && c.expiry(0) < 8100*ms, "the name is taken until %v, want 8s", c.expiry(0))
	})
}

// Only a release that is still owed makes Close fail.
func TestCloseDuringAnOutageOwesNothing(t *testing.T) {
	scripted(1).run(t, "for a release that has succeeded since", func(f *client) {
		c := f.plain()
		k := c.hold(forAnHour)
		c.embedded.Node(0).Cut()
		c.is(k.Unlock(background), redlock.ErrNoQuorum)
		c.embedded.Node(0).Mend()
		time.Sleep(5 * sec)
		c.is(k.Unlock(background), redlock.ErrReleased)
		c.embedded.Node(0).Cut()
		c.ok(c.Close())
	})
	scripted(1).run(t, "for an attempt that was never sent", func(f *client) {
		c := f.plain()
		c.embedded.Node(0).Kill()
		time.Sleep(5 * sec)
		c.is(c.err(trying, forAnHour), redlock.ErrNoQuorum)
		c.ok(c.Close())
		c.same("reports", c.events(redlock.ReleaseAbandoned), "[]")
	})
}

// The events come from the caller, from the goroutine of the node, from a catch-up, and from the shutdown itself.
func TestObserverMayCallClose(t *testing.T) {
	each(t, scripted(1), []redlock.EventKind{redlock.AcquireEnded, redlock.RenewEnded, redlock.NodeSettled, redlock.ReleaseEnded, redlock.NodeRemoved}, func(f *client, kind redlock.EventKind) {
		var closer atomic.Pointer[redlock.Locker]
		closed := make(chan error, 10)
		c := f.plain(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if l := closer.Load(); l != nil && e.Kind == kind {
				closed <- l.Close()
			}
		}))
		c.hold(forAnHour)
		closer.Store(c.Locker)
		switch kind {
		case redlock.AcquireEnded, redlock.RenewEnded:
			c.must(c.Lock(background, "renewed"))
		case redlock.NodeSettled:
			c.ok(c.embedded.Node(0).RestartEmpty())
		default:
			c.ok(c.Close())
		}
		c.ok(<-closed)
		c.noneTaken("x")
	})
}

func TestUnreleasedErrorShowsAFewNames(t *testing.T) {
	err := &redlock.UnreleasedError{Names: []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"}, Err: errOwn}
	const want = `redlock: not released: ["a" "b" "c" "d" "e" "f" "g" "h" "i" "j"] and 2 more: the caller's own reason`
	if err.Error() != want {
		t.Errorf("the text is %s, want %s", err, want)
	}
}
