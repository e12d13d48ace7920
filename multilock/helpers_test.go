package multilock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

const (
	ttl   = 10 * time.Second           // the default
	valid = ttl - 102*time.Millisecond // less 1 % and 2 ms
)

func init() { logging.Disable() }

// site is three nodes and a Locker of them.
type site struct {
	*redlocktest.Fleet
	l *redlock.Locker
}

// bed is a test with its sites, and what their Lockers have told.
type bed struct {
	*testing.T
	sites  []site
	mu     sync.Mutex
	events []redlock.Event
}

// bubble runs f on a clock that moves only when all goroutines wait. No key may be left after it.
func bubble(t *testing.T, f func(t *bed, a, b site)) {
	synctest.Test(t, func(tt *testing.T) {
		t := &bed{T: tt}
		f(t, t.site(), t.site())
		t.quiet()
	})
}

// site adds one. Sets ask the sites in the order in which they were added, by the names of their nodes.
func (t *bed) site(opts ...redlock.Option) site {
	s := site{Fleet: redlocktest.New(t, 3, redlocktest.Piped(), redlocktest.Tapped())}
	s.l = t.locker(s, append(opts, redlock.WithNodeNames(fmt.Sprint("site", len(t.sites)), "2", "3"))...)
	t.is(s.l.Bootstrap(t.Context()))
	t.sites = append(t.sites, s)
	return s
}

func (t *bed) locker(s site, opts ...redlock.Option) *redlock.Locker {
	l, err := redlock.New(s.Clients(), append(opts, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.events = append(t.events, e)
	}))...)
	t.is(err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// told counts the events of a kind about names with this prefix. Of acquisitions, those count that got a lock.
func (t *bed) told(kind redlock.EventKind, prefix string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(t.events), func(e redlock.Event) bool {
		return e.Kind != kind || !strings.HasPrefix(e.Name, prefix) || kind == redlock.AcquireEnded && e.Err != nil
	}))
}

// both is the set of lock:x and lock:y at each of the sites.
func both(sites ...site) *multilock.Set {
	var members []multilock.Member
	for _, s := range sites {
		members = append(members, multilock.On(s.l, "lock:x"), multilock.On(s.l, "lock:y"))
	}
	return multilock.Join(members...)
}

func names(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprint("lock:", i))
	}
	return list
}

func (t *bed) lock(set *multilock.Set, opts ...redlock.LockOption) *multilock.Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	k, err := set.Lock(ctx, opts...)
	t.is(err)
	return k
}

func (t *bed) unlock(k interface{ Unlock(context.Context) error }) {
	t.Helper()
	t.is(k.Unlock(t.Context()))
}

func errOf[T any](_ T, err error) error { return err }

// is wants an error that matches these kinds and no other; without kinds, nil.
func (t *bed) is(err error, kinds ...error) {
	t.Helper()
	for _, kind := range []error{
		redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrNotHeld,
		redlock.ErrClosed, redlock.ErrDuplicateNode, redlock.ErrConfig, context.Canceled, context.DeadlineExceeded,
	} {
		if errors.Is(err, kind) != slices.Contains(kinds, kind) || err != nil && kinds == nil {
			t.Fatalf("error %v, want %v", err, kinds)
		}
	}
}

func (t *bed) check(holds bool, otherwise string, args ...any) {
	t.Helper()
	if !holds {
		t.Errorf(otherwise, args...)
	}
}

// quiet waits until all that is under way has ended, long before any TTL does. It fails if a key is left.
func (t *bed) quiet() {
	t.Helper()
	time.Sleep(time.Second)
	for i, s := range t.sites {
		t.check(len(s.Keys("lock:*")) == 0, "left at site %d: %v", i, s.Keys("lock:*"))
	}
}

// do runs a command at all nodes of a site.
func (t *bed) do(s site, words ...any) {
	for _, n := range s.Nodes() {
		t.is(n.Client().Do(t.Context(), words...).Err())
	}
}

// onWire calls f for each request about locks that leaves for a node of the site.
func (s site) onWire(f func(op node.Op, values int)) {
	for _, n := range s.Nodes() {
		n.Tap(func(c redlocktest.Command) redlocktest.Action {
			if op, values, ok := node.Recognise(c.Args()); ok && c.Point == redlocktest.BeforeSend {
				f(op, len(values))
			}
			return redlocktest.Action{}
		})
	}
}

func (s site) each(f func(*redlocktest.Node)) {
	for _, n := range s.Nodes() {
		f(n)
	}
}
