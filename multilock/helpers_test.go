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

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	ttl      = 10 * time.Second           // the default
	validity = ttl - 102*time.Millisecond // the TTL minus the drift allowance of 1% and 2 ms
)

func init() { logging.Disable() }

// site is an independent fleet of nodes, together with a Locker that uses it.
type site struct {
	*redlocktest.Fleet
	locker *redlock.Locker
}

// fixture holds the sites of a test and records the events of their Lockers.
type fixture struct {
	*testing.T
	sites  []site
	mu     sync.Mutex
	events []redlock.Event
}

// runWithTwoSites runs f in a synctest bubble, and then checks that no keys matching lock:* remain.
func runWithTwoSites(t *testing.T, f func(t *fixture, a, b site)) {
	synctest.Test(t, func(tt *testing.T) {
		t := &fixture{T: tt}
		f(t, t.addSite(), t.addSite())
		t.assertKeysReleased()
	})
}

// addSite starts and bootstraps three nodes, named "site<index>", "2" and "3". Multi-locks order their Lockers by node
// name, so they lock the sites in the order in which they were added.
func (t *fixture) addSite(opts ...redlock.Option) site {
	s := site{Fleet: redlocktest.New(t, 3, redlocktest.Piped(), redlocktest.Tapped())}
	s.locker = t.newLocker(s, append(opts, redlock.WithNodeNames(fmt.Sprint("site", len(t.sites)), "2", "3"))...)
	require.NoError(t, s.locker.Bootstrap(t.Context()))
	t.sites = append(t.sites, s)
	return s
}

func (t *fixture) newLocker(s site, opts ...redlock.Option) *redlock.Locker {
	locker, err := redlock.New(s.Clients(), append(opts, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.events = append(t.events, e)
	}))...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	return locker
}

// countEvents counts the events of one kind whose lock name has the prefix. Failed acquisitions are not counted.
func (t *fixture) countEvents(kind redlock.EventKind, prefix string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(t.events), func(e redlock.Event) bool {
		return e.Kind != kind || !strings.HasPrefix(e.Name, prefix) || kind == redlock.AcquireEnded && e.Err != nil
	}))
}

// setOfXAndY returns the Set of the locks "lock:x" and "lock:y" on each of the sites.
func setOfXAndY(sites ...site) *multilock.Set {
	var members []multilock.Member
	for _, s := range sites {
		members = append(members, multilock.On(s.locker, "lock:x"), multilock.On(s.locker, "lock:y"))
	}
	return multilock.Join(members...)
}

// lockNames returns the n names "lock:0", "lock:1", and so on.
func lockNames(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprint("lock:", i))
	}
	return list
}

func (t *fixture) mustLock(set *multilock.Set, opts ...redlock.LockOption) *multilock.Lock {
	t.Helper()
	lock, err := t.lock(set, opts...)
	require.NoError(t, err)
	return lock
}

// lock waits for a set for up to a minute. Unlike mustLock, it may be called from any goroutine.
func (t *fixture) lock(set *multilock.Set, opts ...redlock.LockOption) (*multilock.Lock, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return set.Lock(ctx, opts...)
}

func (t *fixture) mustUnlock(lock interface{ Unlock(context.Context) error }) {
	t.Helper()
	require.NoError(t, lock.Unlock(t.Context()))
}

func errOf[T any](_ T, err error) error { return err }

// requireErrorIsOnly fails the test unless err matches exactly the given kinds among the sentinels listed below. Any
// other kind is ignored.
func (t *fixture) requireErrorIsOnly(err error, kinds ...error) {
	t.Helper()
	for _, kind := range []error{
		redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrNotHeld, redlock.ErrWrongType,
		redlock.ErrClosed, redlock.ErrDuplicateNode, redlock.ErrConfig, context.Canceled, context.DeadlineExceeded,
	} {
		if errors.Is(err, kind) != slices.Contains(kinds, kind) {
			t.Fatalf("error %v, want %v", err, kinds)
		}
	}
}

func (t *fixture) assertTrue(condition bool, format string, args ...any) {
	t.Helper()
	if !condition {
		t.Errorf(format, args...)
	}
}

func (t *fixture) assertNoError(err error) {
	t.Helper()
	t.assertTrue(err == nil, "unexpected error: %v", err)
}

// assertKeysReleased checks that no keys matching lock:* remain after one second. That is long enough for pending
// releases to finish, and much shorter than the default TTL.
func (t *fixture) assertKeysReleased() {
	t.Helper()
	time.Sleep(time.Second)
	for i, s := range t.sites {
		t.assertTrue(len(s.Keys("lock:*")) == 0, "keys remain on site %d: %v", i, s.Keys("lock:*"))
	}
}

// runOnAllNodes runs a Redis command on every node of a site.
func (t *fixture) runOnAllNodes(s site, words ...any) {
	for _, n := range s.Nodes() {
		t.assertNoError(n.Client().Do(t.Context(), words...).Err())
	}
}

// onLockRequest calls f before each lock request is sent to a node of the site, with the number of lock values in it.
func (s site) onLockRequest(f func(op protocol.Op, values int)) {
	for _, n := range s.Nodes() {
		n.Tap(func(c redlocktest.Command) redlocktest.Action {
			if op, values, ok := wire.ValuesInCommand(c.Args()); ok && c.Point == redlocktest.BeforeSend {
				f(op, len(values))
			}
			return redlocktest.Action{}
		})
	}
}

func (s site) forEachNode(f func(*redlocktest.Node)) {
	for _, n := range s.Nodes() {
		f(n)
	}
}
