package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// story fails unless these are the events about locks, one a line with each field that is set. IDs count
// from 1, and a token is the number of the lock that the test has got with it.
func (c *client) story(want ...string) {
	c.Helper()
	var ids []uint64
	var got []string
	for _, e := range c.events() {
		if e.Node != "" {
			continue
		}
		if e.ID != 0 && !slices.Contains(ids, e.ID) {
			ids = append(ids, e.ID)
		}
		line := fmt.Sprintf("#%d %s %s", slices.Index(ids, e.ID)+1, e.Name, e.Kind)
		add := func(set bool, format string, value any) {
			if set {
				line += fmt.Sprintf(format, value)
			}
		}
		add(e.caller != nil, " by %v", e.caller)
		add(e.Token != 0, " token=%d", slices.IndexFunc(c.kept, func(k *Lock) bool { return k.Token() == e.Token })+1)
		add(e.Rounds != 0, " rounds=%d", e.Rounds)
		add(e.Handed, " handed=%t", e.Handed)
		add(e.Duration != 0, " took=%v", e.Duration)
		add(e.Held != 0, " held=%v", e.Held)
		add(e.Err != nil, " %v", kindsOf(e.Err))
		got = append(got, strings.ReplaceAll(line, "redlock: ", ""))
	}
	c.same("events", "\n"+strings.Join(got, "\n"), "\n"+strings.Join(want, "\n"))
}

// The events of a lock, from the start of the call to its end. A round trip takes 4 ms.
func TestStoryOfALock(t *testing.T) {
	const started, acquired = "#1 x acquire started", "#1 x acquire ended token=1 rounds=1 took=4ms"
	s := modelled(3, every(100*ms))
	s.run(t, "locked, renewed, extended, unlocked", func(c *client) {
		k := c.must(locking(c, as("Lock")))
		time.Sleep(4 * sec)
		c.ok(k.Extend(as("Extend")))
		c.ok(k.Unlock(as("Unlock")))
		c.is(k.Unlock(background), ErrReleased)
		c.story("#1 x acquire started by Lock", "#1 x acquire ended by Lock token=1 rounds=1 took=4ms",
			"#1 x renewal ended by Lock token=1 took=4ms", "#1 x renewal ended by Extend token=1 took=4ms",
			"#1 x release ended by Unlock token=1 took=4ms held=4.008s")
	})
	s.run(t, "waited for", func(c *client) {
		c.seize(150 * ms)
		c.get(locking)
		c.story(started, "#1 x wait started [held by another]", "#1 x wait ended rounds=3 took=154ms",
			"#1 x acquire ended token=1 rounds=3 took=158ms")
	})
	s.run(t, "waited for in vain", func(c *client) {
		c.seize(time.Hour)
		c.is(errOf(locking(c, c.ending(50*ms))), ErrHeld, expired)
		c.story(started, "#1 x wait started [held by another]",
			"#1 x wait ended rounds=1 took=46ms [held by another context deadline exceeded]",
			"#1 x acquire ended rounds=1 took=50ms [held by another context deadline exceeded]")
	})
	s.run(t, "waited for until Close", func(c *client) {
		c.seize(time.Hour)
		w := c.queue(locking)
		c.ok(c.Close())
		c.is(w.err(), ErrClosed)
		c.story(started, "#1 x wait started [held by another]", "#1 x wait ended rounds=1 took=96ms [locker closed]",
			"#1 x acquire ended rounds=1 took=100ms [locker closed]")
		c.same("nodes added and removed", []int{len(c.events(NodeAdded)), len(c.events(NodeRemoved))}, "[3 3]")
		c.same("event", c.events(NodeRemoved)[2].Event, Event{Kind: NodeRemoved, Node: "node3:6379"})
	})
	s.run(t, "tried in vain, and a mistake of the program", func(c *client) {
		c.seize(time.Hour)
		c.is(c.err(trying), ErrHeld)
		c.is(c.err(trying, Lease(0)), ErrConfig)
		c.story(started, "#1 x acquire ended rounds=1 took=4ms [held by another]")
	})
	s.run(t, "token written back", func(c *client) {
		c.masters[0].outrun(time.Hour)
		c.get(trying)
		c.story(started, "#1 x token written back token=1", "#1 x acquire ended token=1 rounds=1 took=8ms")
	})
	s.run(t, "lost to the clock", func(c *client) {
		k := c.get(locking, MaxHold(third+150*ms))
		c.set(faulty(errors.New("gone")))
		time.Sleep(ttl)
		c.is(k.Unlock(background), ErrLost)
		const failed = "#1 x renewal ended token=1 took=4ms [no quorum]"
		c.story(started, acquired, failed, failed, "#1 x lock lost token=1 held=9.894s [lock lost]")
		c.says(c.events(RenewEnded)[0].Err, "gone")
	})
	s.run(t, "its value gone", func(c *client) {
		k := c.hold()
		c.del("x", 0, 1)
		c.is(k.Extend(background), ErrLost)
		c.story(started, acquired, "#1 x renewal ended token=1 took=4ms [lock lost]", "#1 x lock lost token=1 held=24ms [lock lost]")
	})
	s.run(t, "detached, resumed, and released by Close", func(c *client) {
		value := c.detach(c.get(locking))
		c.must(c.Resume(background, "x", value))
		c.is(errOf(c.Resume(background, "x", value)), ErrLost)
		c.ok(c.Close())
		c.is(c.err(trying), ErrClosed)
		c.story(started, acquired, "#1 x lock detached token=1",
			"#2 x acquire started", "#2 x acquire ended token=2 rounds=1 took=4ms",
			"#3 x acquire started", "#3 x acquire ended rounds=1 took=4ms [lock lost]",
			"#2 x release ended token=2 held=8ms [locker closed]", "#4 x acquire started", "#4 x acquire ended [locker closed]")
	})
	s.run(t, "unlocked while a renewal is on its way", func(c *client) {
		k := c.get(locking)
		c.set(takes(ms, 200*ms))
		c.at(third + 50*ms)
		c.done(k)
		c.same("renewals", c.count(node.Extend), 3)
		c.until(k, valid) // its answers do not move that
		c.story(started, acquired, "#1 x release ended token=1 took=201ms held=3.547s")
	})
	s.run(t, "nested", func(c *client) {
		k := c.get(locking)
		c.unlock(k, c.nest(k))
		c.story(started, acquired, "#1 x release ended token=1 took=4ms held=4ms")
	})
}

// A call that goes to the queues without a round has the events of a wait, if it has to wait.
func TestWaitWithoutARound(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		for waits, take := range []way{fairly, fairly, locking} {
			c.queue(take)
			c.same("waits", len(c.events(WaitStarted)), waits)
		}
		for _, e := range c.events(WaitStarted) {
			c.is(e.Err, ErrHeld)
		}
	})
}

// An observer gives the lock up when a renewal fails, which may be while that is being sent.
func TestUnlockFromObserver(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		var lock atomic.Pointer[Lock]
		var unlocked atomic.Bool
		c := f.plain(WithEarlyUnlock(), WithObserver(func(_ context.Context, e Event) {
			if e.Kind == RenewEnded && e.Err != nil {
				unlocked.CompareAndSwap(false, lock.Load().Unlock(background) == nil)
			}
		}))
		f.embedded.Node(2).Kill()
		lock.Store(c.get(trying))
		f.embedded.Node(1).Kill()
		for range 5 { // until both are left out
			c.is(errOf(c.TryLock(background, "y")), ErrNoQuorum)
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
	modelled(3, WithLogger(log), unobserved).play(t, func(c *client) {
		c.masters[1].outrun(sec)
		c.unlock(c.get(locking, Meta("host-7")))
		c.must(c.Lock(background, "y", Meta("host-7")))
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
