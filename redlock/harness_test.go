package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"

	_ "github.com/quorumlock/redlock/internal/racecrash" // bubbles, and -race
)

const (
	ms  = time.Millisecond
	ttl = 10 * time.Second // the default
	// valid is how long a lock of this TTL is valid: less 1 % and 2 ms.
	valid    = ttl - 102*ms
	stranger = "somebody-else"
)

// bubble runs f on a clock that moves only when all goroutines wait. All goroutines of f
// must have ended when it returns.
func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			// A bubble with timers that never stop would not end.
			watchdog := time.AfterFunc(4*time.Hour, func() { panic(t.Name() + ": runs for ever") })
			t.Cleanup(func() { watchdog.Stop() })
			f(t)
		})
	})
}

// fleet is N simulated masters. Each Locker has its own links to them. By default, the
// link to node i takes i+1 ms each way.
type fleet []*server

func newFleet(n int) fleet {
	f := make(fleet, n)
	for i := range f {
		f[i] = newServer(i)
	}
	return f
}

// client is a Locker and its links.
type client struct {
	*redlock.Locker
	servers fleet
	links   []*link
}

func (f fleet) client(t *testing.T, opts ...redlock.Option) *client {
	t.Helper()
	c := &client{servers: f}
	nodes := make([]node.Node, len(f))
	for i, s := range f {
		n := newLink(s, i)
		c.links = append(c.links, n)
		nodes[i] = n
	}
	var err error
	if c.Locker, err = redlock.NewNodes(nodes, opts...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// newClient is a Locker on n masters of its own.
func newClient(t *testing.T, n int, opts ...redlock.Option) *client {
	t.Helper()
	return newFleet(n).client(t, opts...)
}

// each calls f for these links, or for all.
func (c *client) each(f func(n *link), which ...int) {
	for i, n := range c.links {
		if len(which) == 0 || slices.Contains(which, i) {
			f(n)
		}
	}
}

func (c *client) count(op node.Op) int {
	sum := 0
	for _, n := range c.links {
		sum += n.count(op)
	}
	return sum
}

// rounds returns when each round of acquires started.
func (c *client) rounds() []time.Time { return c.links[0].times(node.Acquire) }

// have returns the nodes on which key holds value.
func (f fleet) have(key, value string) []int {
	on := []int{}
	for i, s := range f {
		if got, _ := s.get(key); got == value {
			on = append(on, i)
		}
	}
	return on
}

// seize sets key on these nodes for a stranger.
func (f fleet) seize(key string, ttl time.Duration, on ...int) {
	for _, i := range on {
		f[i].put(key, stranger, ttl)
	}
}

// ours lists what anybody except the stranger has on any node, for key or, if key is "",
// for all keys.
func (f fleet) ours(key string) []string {
	var found []string
	for _, s := range f {
		for _, k := range s.all() {
			value, _ := s.get(k)
			if (key == "" || key == k) && value != "" && value != stranger {
				found = append(found, fmt.Sprintf("%s: %s=%s", s.addr, k, value))
			}
		}
	}
	return found
}

func (s *server) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.model.Held("")
}

// quiet waits until everything that is under way has ended, which is long before any TTL
// does. It fails if a key of ours is left.
func (f fleet) quiet(t *testing.T, what string) {
	t.Helper()
	time.Sleep(time.Second)
	if left := f.ours(""); len(left) > 0 {
		t.Errorf("%s: left behind: %v", what, left)
	}
}

// idle fails if the Locker still keeps a lock, an attempt or a timer.
func (c *client) idle(t *testing.T) {
	t.Helper()
	same(t, "locks kept in mind", c.Held(), 0)
	same(t, "claims kept in mind", c.Open(), 0)
	same(t, "locks to be woken", c.Planned(), 0)
}

// took fails unless exactly d has passed since began.
func took(t *testing.T, what string, began time.Time, d time.Duration) {
	t.Helper()
	if got := time.Since(began); got != d {
		t.Errorf("%s took %v, want %v", what, got, d)
	}
}

// want fails unless err matches all of these errors.
func want(t *testing.T, what string, err error, kinds ...error) {
	t.Helper()
	for _, kind := range kinds {
		if !errors.Is(err, kind) {
			t.Errorf("%s: error %v, want %v", what, err, kind)
		}
	}
}

// only fails unless err matches these errors and no other kind.
func only(t *testing.T, what string, err error, kinds ...error) {
	t.Helper()
	for _, kind := range []error{
		redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrNotHeld,
		redlock.ErrClosed, redlock.ErrDuplicateNode, redlock.ErrConfig, context.Canceled, context.DeadlineExceeded,
	} {
		if wanted := slices.Contains(kinds, kind); errors.Is(err, kind) != wanted {
			t.Errorf("%s: error %v; matches %v: %t, want %t", what, err, kind, !wanted, wanted)
		}
	}
	if len(kinds) == 0 && err != nil {
		t.Errorf("%s: %v", what, err)
	}
}

// must fails if there is an error.
func must(t *testing.T, k *redlock.Lock, err error) *redlock.Lock {
	t.Helper()
	if err != nil || k == nil {
		t.Fatalf("lock %v, error %v", k, err)
	}
	return k
}

// same fails unless the two are equal.
func same[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// nodeErrors returns the indexes of the nodes that an error names.
func (f fleet) nodeErrors(err error) []int {
	named := []int{}
	walk(err, func(e error) {
		if ne, ok := e.(*redlock.NodeError); ok {
			named = append(named, slices.IndexFunc(f, func(s *server) bool { return s.addr == ne.Node }))
		}
	})
	slices.Sort(named)
	return slices.Compact(named)
}

// walk visits an error and all errors that it wraps.
func walk(err error, visit func(error)) {
	if err == nil {
		return
	}
	visit(err)
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		walk(e.Unwrap(), visit)
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			walk(inner, visit)
		}
	}
}

// deadline is a context that ends after d.
func deadline(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(background, d)
}

var background = context.Background()
