package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// aboutLocks are all event kinds except those of nodes.
var aboutLocks = []redlock.EventKind{
	redlock.AcquireStarted, redlock.AcquireEnded, redlock.WaitStarted, redlock.WaitEnded, redlock.TokenWrittenBack,
	redlock.RenewEnded, redlock.LockLost, redlock.LockForgotten, redlock.LockDetached, redlock.ReleaseEnded,
}

// caller marks the ctx of a call.
type caller struct{}

func as(who string) context.Context { return context.WithValue(background, caller{}, who) }

// told is a Locker on three nodes that answer after 3 ms, and the events that its
// observer got.
type told struct {
	*client
	witness
	callers []string // the ctx of each event
}

func newTold(t *testing.T, f fleet, opts ...redlock.Option) *told {
	t.Helper()
	w := &told{}
	w.client = f.client(t, append(opts, redlock.WithObserver(func(ctx context.Context, e redlock.Event) {
		who, _ := ctx.Value(caller{}).(string)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.events, w.callers = append(w.events, e), append(w.callers, who)
	}))...)
	w.each(func(n *link) { n.take(2*ms, ms) })
	return w
}

// story fails unless exactly these events about locks have come since the last call. All
// must have the same ID, which is not zero. Errors are compared with errors.Is.
func (w *told) story(t *testing.T, what string, want ...redlock.Event) {
	t.Helper()
	got := w.of(aboutLocks...)
	w.mu.Lock()
	w.events, w.callers = nil, nil
	w.mu.Unlock()
	for i := range max(len(got), len(want)) {
		if i >= len(got) || i >= len(want) {
			t.Errorf("%s: %d events %+v, want %d", what, len(got), got, len(want))
			return
		}
		g, e := got[i], want[i]
		if g.ID == 0 || !errors.Is(g.Err, e.Err) || (e.Err == nil) != (g.Err == nil) {
			t.Errorf("%s: event %d is %+v, want %+v", what, i, g, e)
		}
		g.ID, g.Err, e.Err = 0, nil, nil
		same(t, what, g, e)
	}
}

// The events of a lock, from the start of the call to its end.
func TestStoryOfALock(t *testing.T) {
	bubble(t, "locked, renewed, extended, unlocked", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		k, err := w.Lock(as("lock"), "x")
		must(t, k, err)
		time.Sleep(4 * time.Second) // renewed after 3.33 s
		only(t, "Extend", k.Extend(as("extend")))
		only(t, "Unlock", k.Unlock(as("unlock")))
		if ids := w.ids(); len(ids) != 1 {
			t.Errorf("numbers %v, want one", ids)
		}
		same(t, "callers", strings.Join(w.callers[3:], " "), "lock lock lock extend unlock") // after the three nodes
		token := k.Token()
		w.story(t, "all",
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Token: token, Rounds: 1, Duration: 3 * ms},
			redlock.Event{Kind: redlock.RenewEnded, Name: "x", Token: token, Duration: 3 * ms},
			redlock.Event{Kind: redlock.RenewEnded, Name: "x", Token: token, Duration: 3 * ms},
			redlock.Event{Kind: redlock.ReleaseEnded, Name: "x", Token: token, Duration: 3 * ms, Held: 4*time.Second + 6*ms},
		)
		only(t, "Unlock again", k.Unlock(background), redlock.ErrReleased)
		w.story(t, "after the end")
	})
	bubble(t, "waited for", func(t *testing.T) {
		w := newTold(t, newFleet(3), redlock.WithRetry(func(int) time.Duration { return 100 * ms }))
		w.servers.seize("x", 150*ms, 0, 1, 2)
		k, err := w.Lock(as("lock"), "x")
		must(t, k, err)
		w.story(t, "all",
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.WaitStarted, Name: "x", Err: redlock.ErrHeld},
			redlock.Event{Kind: redlock.WaitEnded, Name: "x", Rounds: 3, Duration: w.waited(t)},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Token: k.Token(), Rounds: 3, Duration: w.waited(t) + 3*ms},
		)
		only(t, "Unlock", k.Unlock(background))
	})
	bubble(t, "waited for in vain", func(t *testing.T) {
		w := newTold(t, newFleet(3), redlock.WithRetry(func(int) time.Duration { return 100 * ms }))
		w.servers.seize("x", time.Hour, 0, 1, 2)
		ctx, cancel := context.WithTimeout(background, 50*ms)
		defer cancel()
		_, err := w.Lock(ctx, "x")
		only(t, "Lock", err, redlock.ErrHeld, context.DeadlineExceeded)
		w.story(t, "all",
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.WaitStarted, Name: "x", Err: redlock.ErrHeld},
			redlock.Event{Kind: redlock.WaitEnded, Name: "x", Rounds: 1, Duration: 47 * ms, Err: context.DeadlineExceeded},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Rounds: 1, Duration: 50 * ms, Err: redlock.ErrHeld},
		)
	})
	bubble(t, "tried in vain", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		w.servers.seize("x", time.Hour, 0, 1, 2)
		_, err := w.TryLock(as("try"), "x")
		only(t, "TryLock", err, redlock.ErrHeld)
		w.story(t, "all",
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Rounds: 1, Duration: 3 * ms, Err: redlock.ErrHeld},
		)
		_, err = w.TryLock(as("try"), "")
		only(t, "TryLock", err, redlock.ErrConfig)
		w.story(t, "a mistake of the program")
	})
	bubble(t, "lost", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		k, err := w.Lock(as("lock"), "x")
		must(t, k, err)
		w.each(func(n *link) { n.fail(errors.New("gone"), false) })
		time.Sleep(ttl)
		only(t, "Err", k.Err(), redlock.ErrLost)
		same(t, "lost", w.witness.count(redlock.LockLost), 1)
		lost := w.of(redlock.LockLost)[0]
		same(t, "held", lost.Held, valid-3*ms)
		same(t, "token", lost.Token, k.Token())
		tried := w.of(redlock.RenewEnded)
		if len(tried) < 10 || !errors.Is(tried[0].Err, redlock.ErrNoQuorum) || !strings.Contains(tried[0].Err.Error(), "gone") {
			t.Errorf("%d renewals, %+v first", len(tried), tried[0])
		}
		only(t, "Unlock", k.Unlock(background), redlock.ErrLost)
		same(t, "releases", w.witness.count(redlock.ReleaseEnded), 0)
	})
	bubble(t, "its value gone", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		k, err := w.Lock(background, "x")
		must(t, k, err)
		token := k.Token()
		time.Sleep(10 * ms) // the third node has granted too, so nothing is repaired
		w.servers[0].del("x")
		w.servers[1].del("x")
		only(t, "Extend", k.Extend(as("extend")), redlock.ErrLost)
		w.story(t, "all",
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Token: token, Rounds: 1, Duration: 3 * ms},
			redlock.Event{Kind: redlock.RenewEnded, Name: "x", Token: token, Duration: 3 * ms, Err: redlock.ErrLost},
			redlock.Event{Kind: redlock.LockLost, Name: "x", Token: token, Held: 13 * ms, Err: redlock.ErrLost},
		)
	})
	bubble(t, "detached, resumed, and released by Close", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		k, err := w.Lock(background, "x")
		must(t, k, err)
		value, err := k.Detach()
		only(t, "Detach", err)
		r, err := w.Resume(as("resume"), "x", value)
		must(t, r, err)
		same(t, "numbers", len(w.ids()), 2)
		_, err = w.Resume(background, "x", value)
		only(t, "Resume", err, redlock.ErrLost)
		only(t, "Close", w.Close())
		_, err = w.TryLock(background, "y")
		only(t, "TryLock", err, redlock.ErrClosed)
		w.story(t, "all",
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Token: k.Token(), Rounds: 1, Duration: 3 * ms},
			redlock.Event{Kind: redlock.LockDetached, Name: "x", Token: k.Token()},
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Token: r.Token(), Rounds: 1, Duration: 3 * ms},
			redlock.Event{Kind: redlock.AcquireStarted, Name: "x"},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "x", Rounds: 1, Duration: 3 * ms, Err: redlock.ErrLost},
			redlock.Event{Kind: redlock.ReleaseEnded, Name: "x", Token: r.Token(), Held: 6 * ms, Err: redlock.ErrClosed},
			redlock.Event{Kind: redlock.AcquireStarted, Name: "y"},
			redlock.Event{Kind: redlock.AcquireEnded, Name: "y", Err: redlock.ErrClosed},
		)
	})
	bubble(t, "unlocked while a renewal is on its way", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		k, err := w.Lock(background, "x")
		must(t, k, err)
		w.each(func(n *link) { n.take(100*ms, 100*ms) })
		time.Sleep(ttl/3 + 20*ms)
		same(t, "renewals sent", w.client.count(node.Extend), 3)
		only(t, "Unlock", k.Unlock(background))
		time.Sleep(time.Second)
		same(t, "renewals told", w.witness.count(redlock.RenewEnded), 0)
		same(t, "ends told", w.witness.count(redlock.ReleaseEnded), 1)
	})
	bubble(t, "nested", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		k, err := w.Lock(background, "x")
		must(t, k, err)
		inner, err := w.Lock(k.Context(), "x", redlock.Reentrant())
		must(t, inner, err)
		only(t, "Unlock", k.Unlock(background))
		only(t, "Unlock", inner.Unlock(background))
		same(t, "acquired", w.witness.count(redlock.AcquireEnded), 1)
		same(t, "released", w.witness.count(redlock.ReleaseEnded), 1)
	})
}

// ids returns the IDs of all events.
func (w *told) ids() []uint64 {
	var ids []uint64
	for _, e := range w.of(aboutLocks...) {
		if !slices.Contains(ids, e.ID) {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// waited returns how long the only wait took.
func (w *told) waited(t *testing.T) time.Duration {
	t.Helper()
	ended := w.of(redlock.WaitEnded)
	if len(ended) != 1 || ended[0].Duration < 100*ms || ended[0].Duration > 250*ms {
		t.Errorf("waits: %+v", ended)
		return 0
	}
	return ended[0].Duration
}

// A call that Close ends has an AcquireEnded. There is no release event for a lock that
// no caller got.
func TestStoryOfAClosedLocker(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		w := newTold(t, newFleet(3))
		w.servers.seize("x", time.Hour, 0, 1, 2)
		time.AfterFunc(time.Second, func() { _ = w.Close() })
		_, err := w.Lock(background, "x")
		only(t, "Lock", err, redlock.ErrClosed)
		same(t, "ended", w.witness.count(redlock.AcquireEnded), 1)
		same(t, "wait ended", w.witness.count(redlock.WaitEnded), 1)
		same(t, "released", w.witness.count(redlock.ReleaseEnded), 0)
		time.Sleep(time.Second)
		same(t, "added", w.witness.count(redlock.NodeAdded), 3)
		same(t, "removed", w.witness.count(redlock.NodeRemoved), 3)
		same(t, "node", w.of(redlock.NodeRemoved)[2], redlock.Event{Kind: redlock.NodeRemoved, Node: "node3:6379"})
	})
}

// The log has what callers cannot learn otherwise, once and at its level. It contains no
// lock value.
func TestLog(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		var text bytes.Buffer
		log := slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))
		c := newClient(t, 3, redlock.WithLogger(log))
		c.servers[1].setCounter("x", uint64(time.Now().Add(time.Second).UnixMicro()))
		k, err := c.Lock(background, "x", redlock.Meta("host-7"))
		must(t, k, err)
		only(t, "Unlock", k.Unlock(background))
		k, err = c.Lock(background, "y", redlock.Meta("host-7"))
		must(t, k, err)
		c.each(func(n *link) { n.fail(errors.New("gone"), false) })
		time.Sleep(ttl)
		c.each(func(n *link) { n.clear() })
		only(t, "Err", k.Err(), redlock.ErrLost)
		_ = c.Close()
		for line, n := range map[string]int{
			`level=WARN msg="redlock: lock lost" name=y token=`:      1,
			`level=DEBUG msg="redlock: token written back" name=x `:  1,
			`level=DEBUG msg="redlock: renewal ended" name=y token=`: 1,
			`error="redlock: no quorum: 2 of 3 nodes did not vote`:   1,
			"acquire": 0, "release": 0, "host-7": 0, "INFO": 0, "ERROR": 0,
		} {
			same(t, line+" in the log", strings.Count(text.String(), line), n)
		}
		if t.Failed() {
			t.Log(text.String())
		}
	})
}
