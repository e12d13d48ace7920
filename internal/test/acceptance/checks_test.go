package acceptance_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

func (t *bed) ok(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (t *bed) check(holds bool, otherwise string, args ...any) {
	t.Helper()
	if !holds {
		t.Errorf(otherwise, args...)
	}
}

// got takes the results of a call that must give a lock.
func (t *bed) got(k *redlock.Lock, err error) *redlock.Lock {
	t.Helper()
	t.ok(err)
	return k
}

func (t *bed) try(l *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	return t.got(l.TryLock(t.ctx(), name, opts...))
}

func (t *bed) lock(l *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	return t.got(l.Lock(t.ctx(), name, opts...))
}

func (t *bed) unlock(locks ...*redlock.Lock) {
	t.Helper()
	for _, k := range locks {
		t.ok(k.Unlock(t.ctx()))
	}
}

// held takes a lock and waits until every node has it, and has said so.
func (t *bed) held(l *redlock.Locker, name string) *redlock.Lock {
	t.Helper()
	k := t.try(l, name)
	t.eventually("every node has the lock", func() bool {
		state, err := l.Inspect(t.ctx(), name) // waits for all nodes, and comes after what they were asked before
		t.ok(err)
		return !slices.ContainsFunc(state.Nodes, func(n redlock.NodeState) bool { return n.Value != k.Value() })
	})
	return k
}

type outcome struct {
	k   *redlock.Lock
	err error
}

// asks has each Locker wait for lock:a. The outcomes come in the order of their ends.
func (t *bed) asks(lockers ...*redlock.Locker) <-chan outcome {
	got := make(chan outcome, len(lockers))
	for _, l := range lockers {
		go func() {
			k, err := l.Lock(t.ctx(), "lock:a")
			got <- outcome{k, err}
		}()
	}
	return got
}

// waitForAPermit takes both permits of a semaphore, and wants the one that it gives back.
func (t *bed) waitForAPermit(l *redlock.Locker) {
	t.Helper()
	s := l.Semaphore("lock:s", 2)
	first, second := t.got(s.Acquire(t.ctx())), t.got(s.Acquire(t.ctx()))
	t.check(len(t.Keys("lock:s:{lock:s}:permit:*")) == 2, "keys of two permits: %v", t.Keys("lock:*"))
	time.AfterFunc(100*time.Millisecond, func() { _ = first.Unlock(context.Background()) })
	t.unlock(t.got(s.Acquire(t.ctx())), second)
}

func errOf[T any](_ T, err error) error { return err }

// fails wants an error that matches the errors among wants and no other that a caller has to tell
// apart, and that says the texts among them.
func (t *bed) fails(err error, wants ...any) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want %q", wants)
	}
	for _, kind := range []error{
		redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrNotHeld,
		redlock.ErrClosed, redlock.ErrDuplicateNode, redlock.ErrConfig, context.Canceled, context.DeadlineExceeded,
	} {
		if errors.Is(err, kind) != slices.Contains(wants, any(kind)) {
			t.Fatalf("got %q, want %q", err, wants)
		}
	}
	for _, want := range wants {
		text, is := want.(string)
		t.check(!is || strings.Contains(err.Error(), text), "%q does not say %q", err, text)
	}
}

// blamed lists the nodes that an error names, sorted.
func blamed(err error) (nodes []string) {
	switch e := err.(type) { // errors.As would stop at the first
	case *redlock.NodeError:
		return []string{e.Node}
	case interface{ Unwrap() error }:
		return blamed(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			nodes = append(nodes, blamed(inner)...)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// blames wants an error that names these nodes and no others.
func (t *bed) blames(err error, nodes ...string) {
	t.Helper()
	t.check(slices.Equal(blamed(err), slices.Sorted(slices.Values(nodes))), "%q names %v, want %v", err, blamed(err), nodes)
}

// eventually waits until ok holds. It looks less often as time passes, since each look costs the nodes some commands.
func (t *bed) eventually(what string, ok func() bool) {
	t.Helper()
	began := time.Now()
	for !ok() {
		waited := time.Since(began)
		if waited > guard {
			t.Fatalf("never happened: %s", what)
		}
		time.Sleep(min(5*time.Millisecond+waited/20, 100*time.Millisecond))
	}
}

// on lists the nodes that have a key.
func (t *bed) on(key string) []int { return t.Keys(key)[key] }

// all waits until a key has this value on these nodes; "" is none.
func (t *bed) all(nodes []*server, key, value string) {
	t.Helper()
	for _, n := range nodes {
		t.eventually(n.Addr()+" has "+key+"="+value, func() bool { return t.get(n, key) == value })
	}
}

// nothingLeft wants every key of a lock deleted, well before its TTL ends.
func (t *bed) nothingLeft() {
	t.Helper()
	t.eventually("no key is left", func() bool { return len(t.Keys("lock:*")) == 0 })
}

// allVote wants that a lock gets a vote of every node, in the end.
func (t *bed) allVote(l *redlock.Locker, name string) {
	t.Helper()
	t.eventually("a lock is on every node", func() bool {
		k := t.lock(l, name)
		time.Sleep(40 * time.Millisecond)
		all := len(t.on(name)) == t.Len()
		return k.Unlock(t.ctx()) == nil && all
	})
}

// prompt wants f back within limit. Real servers may be busy: there only a hang counts.
func (t *bed) prompt(limit time.Duration, f func()) {
	t.Helper()
	if !t.piped {
		limit = guard
	}
	began := time.Now()
	f()
	t.check(time.Since(began) <= limit, "it took %v, the bound is %v", time.Since(began), limit)
}

// witness keeps the events of Lockers.
type witness struct {
	mu     sync.Mutex
	events []redlock.Event
}

// watch is for events of these kinds, or else of all.
func (w *witness) watch(kinds ...redlock.EventKind) redlock.Option {
	return redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if kinds == nil || slices.Contains(kinds, e.Kind) {
			w.events = append(w.events, e)
		}
	})
}

func (w *witness) of(kind redlock.EventKind) []redlock.Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.events), func(e redlock.Event) bool { return e.Kind != kind })
}

// nodes are those that events of a kind name, sorted.
func (w *witness) nodes(kind redlock.EventKind) (names []string) {
	for _, e := range w.of(kind) {
		names = append(names, e.Node)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
