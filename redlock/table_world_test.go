package redlock_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// world is one cell of the table while it is played.
type world struct {
	cell
	masters []*master
	lockers []*redlock.Locker
	a, b    *redlock.Locker // a has the handle
	h       *ours
	bad     bool // a majority was away

	mu          sync.Mutex
	others      []holder // taken by calls, and the outer ones of nested handles
	detached    []string
	begun, done trait // of calls that have begun, and that have returned no error
	endings     int   // calls that would release the handle
	kept        bool  // an Unlock has confirmed the MinHold
	dropped     bool  // an Unlock has found the lock lost, so there is no MinHold
	told        bool  // Close has said that a long lock may stay
	events      map[redlock.EventKind]int
	faults      []string
}

// holder is a handle of ours or of others.
type holder struct {
	handle
	permit bool
}

// ours is the handle of a cell. For calls that a set does not have, one is its first lock.
type ours struct {
	holder
	one   *redlock.Lock
	value string
	until time.Time // its first Until
	began time.Time // a moment before it was taken
}

func (h holder) locks() []*redlock.Lock {
	switch k := h.handle.(type) {
	case *multilock.Lock:
		return k.Locks()
	case inDo:
		return []*redlock.Lock{k.Lock}
	}
	return []*redlock.Lock{h.handle.(*redlock.Lock)}
}

func (h holder) held() bool { return h.Err() == nil }

// never notes a fault if it is one.
func (w *world) never(fault bool, format string, args ...any) {
	if !fault {
		return
	}
	what, _, _ := strings.Cut(fmt.Sprintf(format, args...), "; node ") // the same for all nodes and times
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.faults, what) {
		w.faults = append(w.faults, what)
	}
}

func (w *world) locker(opts ...redlock.Option) *redlock.Locker {
	clients := make([]node.Client, len(w.masters))
	for i, m := range w.masters {
		clients[i] = m
	}
	return w.lockerOn(clients, opts...)
}

// tableMaxTTL is the MaxTTL of the nodes.
const tableMaxTTL = 2 * ttl

func (w *world) lockerOn(clients []node.Client, opts ...redlock.Option) *redlock.Locker {
	if w.is&long == 0 { // The option refuses long locks.
		opts = append(opts, redlock.WithMaxTTL(tableMaxTTL))
	}
	l, err := redlock.NewClients(clients, append(opts, redlock.WithObserver(w.observe))...)
	if err != nil {
		panic(err)
	}
	w.lockers = append(w.lockers, l)
	return l
}

func (w *world) observe(_ context.Context, e redlock.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events[e.Kind]++
	if e.Kind == redlock.AcquireEnded && e.Err == nil {
		w.events["held"]++
	}
}

// play runs a cell, and returns what is wrong.
func (c cell) play(t *testing.T) []string {
	return c.in(t, func(w *world) {
		began := time.Now()
		h := w.taken()
		w.h = &ours{h, h.locks()[0], h.locks()[0].Value(), h.Until(), began}
		time.Sleep(10 * ms)
		states[c.state].set(w)
		w.meet()
		w.settled()
		w.free()
	})
}

// in runs f in a world of its own, and adds what its events say.
func (c cell) in(t *testing.T, f func(w *world)) []string {
	w := &world{cell: c, events: map[redlock.EventKind]int{}}
	synctest.Test(t, func(*testing.T) {
		defer time.AfterFunc(time.Hour, func() { panic(c.String() + ": runs for ever") }).Stop()
		for i := range 3 {
			w.masters = append(w.masters, newMaster(i))
		}
		w.b, w.a = w.locker(), w.locker(c.opts...)
		operator := w.b
		if c.is&long != 0 {
			operator = w.locker(redlock.WithMaxTTL(tableMaxTTL))
		}
		if err := operator.Bootstrap(background); err != nil {
			panic(err)
		}
		f(w)
		for _, l := range w.lockers {
			_ = l.Close()
		}
		e := w.events
		w.never(e[redlock.AcquireStarted] != e[redlock.AcquireEnded] || e[redlock.WaitStarted] != e[redlock.WaitEnded], "events: a call has no end")
		w.never(e["held"] != e[redlock.LockLost]+e[redlock.LockDetached]+e[redlock.ReleaseEnded], "events: a lock has no end, or two")
	})
	return w.faults
}

func (w *world) taken() holder {
	k, err := w.take(w)
	if err != nil {
		panic(w.String() + ": " + err.Error())
	}
	return holder{k, w.is&permit != 0}
}

// meet makes the two calls, the second one when the cell wants it.
func (w *world) meet() {
	var first sync.WaitGroup
	first.Go(func() { w.call(w.first) })
	times, pause := 1, max(w.when, 0)
	switch w.when {
	case often:
		times, pause = 3, time.Until(w.h.Until())*3/10
	case afterwards:
		first.Wait()
	}
	for range times {
		time.Sleep(pause)
		w.call(w.second)
	}
	first.Wait()
}

// findings has the cells in which each fault was found.
type findings map[string][]string

func (f findings) add(cell string, faults []string) {
	for _, fault := range faults {
		f[fault] = append(f[fault], cell)
	}
}

// report fails the test once for each fault.
func (f findings) report(t *testing.T) {
	t.Helper()
	for _, fault := range slices.Sorted(maps.Keys(f)) {
		cells := slices.Sorted(slices.Values(f[fault]))
		t.Errorf("%s: %d cells, from\n\t%s\nto\n\t%s", fault, len(cells), cells[0], cells[len(cells)-1])
	}
}
