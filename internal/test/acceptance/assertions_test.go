package acceptance_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// assertTrue marks the test as failed if the condition is false. It may be called from any goroutine.
func (t *fixture) assertTrue(condition bool, format string, args ...any) {
	t.Helper()
	if !condition {
		t.Errorf(format, args...)
	}
}

// mustLock takes the results of a call that must return a lock.
func (t *fixture) mustLock(lock *redlock.Lock, err error) *redlock.Lock {
	t.Helper()
	require.NoError(t, err)
	return lock
}

// mustTryAcquire calls TryLock, which must succeed.
func (t *fixture) mustTryAcquire(locker *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	return t.mustLock(locker.TryLock(t.ctx(), name, opts...))
}

// mustAcquire calls Lock, which must succeed within hangTimeout.
func (t *fixture) mustAcquire(locker *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	return t.mustLock(locker.Lock(t.ctx(), name, opts...))
}

func (t *fixture) mustUnlock(locks ...*redlock.Lock) {
	t.Helper()
	for _, lock := range locks {
		require.NoError(t, lock.Unlock(t.ctx()))
	}
}

// mustAcquireOnAllNodes acquires a lock and waits until every node has confirmed it.
func (t *fixture) mustAcquireOnAllNodes(locker *redlock.Locker, name string) *redlock.Lock {
	t.Helper()
	lock := t.mustTryAcquire(locker, name)
	require.Eventually(t, hangTimeout, "every node has the lock", func() bool {
		// Inspect waits for all nodes, and is ordered after earlier requests.
		state, err := locker.Inspect(t.ctx(), name)
		require.NoError(t, err)
		return !slices.ContainsFunc(state.Nodes, func(n redlock.NodeState) bool { return n.Value != lock.Value() })
	})
	return lock
}

type lockResult struct {
	lock *redlock.Lock
	err  error
}

// startWaiters calls Lock on each Locker in the background. The results arrive in the order in which the calls return.
func (t *fixture) startWaiters(name string, lockers ...*redlock.Locker) <-chan lockResult {
	results := make(chan lockResult, len(lockers))
	for _, locker := range lockers {
		go func() {
			lock, err := locker.Lock(t.ctx(), name)
			results <- lockResult{lock, err}
		}()
	}
	return results
}

// requireWaiterGetsReleasedPermit acquires both permits of a semaphore, and checks that a third call succeeds when one
// of them is released.
func (t *fixture) requireWaiterGetsReleasedPermit(locker *redlock.Locker) {
	t.Helper()
	s := locker.Semaphore("lock:s", 2)
	first, second := t.mustLock(s.Acquire(t.ctx())), t.mustLock(s.Acquire(t.ctx()))
	t.assertTrue(len(t.Keys("lock:s:{lock:s}:permit:*")) == 2, "keys of two permits: %v", t.Keys("lock:*"))
	time.AfterFunc(100*time.Millisecond, func() { _ = first.Unlock(context.Background()) })
	t.mustUnlock(t.mustLock(s.Acquire(t.ctx())), second)
}

// errOf discards the first result of a call.
func errOf[T any](_ T, err error) error { return err }

// requireErrorMatches checks a non-nil error against wants, which holds sentinel errors and substrings. err must
// match every error in wants, and no other sentinel from the list below. A missing substring fails the test without
// stopping it.
func (t *fixture) requireErrorMatches(err error, wants ...any) {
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
		if target, isError := want.(error); isError {
			require.ErrorIs(t, err, target)
		}
		text, isText := want.(string)
		t.assertTrue(!isText || strings.Contains(err.Error(), text), "%q does not contain %q", err, text)
	}
}

// failedNodes returns the sorted names from all NodeErrors that err wraps.
func failedNodes(err error) (nodes []string) {
	switch e := err.(type) { // errors.As would find only the first.
	case *redlock.NodeError:
		return []string{e.Node}
	case interface{ Unwrap() error }:
		return failedNodes(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			nodes = append(nodes, failedNodes(inner)...)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// assertFailedNodes checks that err names exactly the given nodes.
func (t *fixture) assertFailedNodes(err error, nodes ...string) {
	t.Helper()
	t.assertTrue(slices.Equal(failedNodes(err), slices.Sorted(slices.Values(nodes))),
		"%q names %v, want %v", err, failedNodes(err), nodes)
}

// nodesWithKey returns the indexes of the nodes that have a key.
func (t *fixture) nodesWithKey(key string) []int { return t.Keys(key)[key] }

// waitForValue waits until a key has the given value on each of the nodes. An empty value means that the key is
// missing.
func (t *fixture) waitForValue(nodes []*server, key, value string) {
	t.Helper()
	for _, n := range nodes {
		require.Eventually(t, hangTimeout, n.Addr()+" has "+key+"="+value, func() bool {
			return t.mustGet(n, key) == value
		})
	}
}

// waitForNoLockKeys waits until no node has a key that matches "lock:*". It gives up well before minuteTTL.
func (t *fixture) waitForNoLockKeys() {
	t.Helper()
	require.Eventually(t, hangTimeout, "no key is left", func() bool { return len(t.Keys("lock:*")) == 0 })
}

// waitForAllNodesToGrant acquires and releases a lock repeatedly, until one acquisition is granted by every node.
func (t *fixture) waitForAllNodesToGrant(locker *redlock.Locker, name string) {
	t.Helper()
	require.Eventually(t, hangTimeout, "a lock is on every node", func() bool {
		lock := t.mustAcquire(locker, name)
		time.Sleep(40 * time.Millisecond)
		all := len(t.nodesWithKey(name)) == t.Len()
		return lock.Unlock(t.ctx()) == nil && all
	})
}

// assertReturnsWithin checks that f returns within limit. Outside a bubble the machine may be loaded, so the limit is
// hangTimeout instead. A test that never runs in a bubble must use assertDoesNotHang.
func (t *fixture) assertReturnsWithin(limit time.Duration, f func()) {
	t.Helper()
	if !t.inBubble {
		limit = hangTimeout
	}
	began := time.Now()
	f()
	t.assertTrue(time.Since(began) <= limit, "the call took %v, want at most %v", time.Since(began), limit)
}

// assertDoesNotHang checks that f returns within hangTimeout. To show that f does not wait for a timeout of the Locker,
// set that timeout to endlessTimeout.
func (t *fixture) assertDoesNotHang(f func()) {
	t.Helper()
	t.assertReturnsWithin(hangTimeout, f)
}

// eventRecorder collects the events of Lockers.
type eventRecorder struct {
	mu     sync.Mutex
	events []redlock.Event
}

// observer returns an option that records events of the given kinds, or all events if no kind is given.
func (r *eventRecorder) observer(kinds ...redlock.EventKind) redlock.Option {
	return redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if kinds == nil || slices.Contains(kinds, e.Kind) {
			r.events = append(r.events, e)
		}
	})
}

func (r *eventRecorder) ofKind(kind redlock.EventKind) []redlock.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.events), func(e redlock.Event) bool { return e.Kind != kind })
}

// nodeNames returns the sorted, distinct node names in the events of one kind.
func (r *eventRecorder) nodeNames(kind redlock.EventKind) (names []string) {
	for _, e := range r.ofKind(kind) {
		names = append(names, e.Node)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
