package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// assertTrue reports a failure unless condition is true. Like the other assert methods of fleet, it lets the test
// continue, so background goroutines and observers may call it.
func (f *fleet) assertTrue(condition bool, format string, args ...any) {
	f.Helper()
	if !condition {
		f.Errorf(format, args...)
	}
}

// assertEqual compares the fmt.Sprint forms of two values, so "[0 1]" matches a slice and 0 matches any integer type.
func (f *fleet) assertEqual(what string, got, want any) {
	f.Helper()
	f.assertTrue(fmt.Sprint(got) == fmt.Sprint(want), "%s: %v, want %v", what, got, want)
}

// assertElapsed checks that the stopwatch shows exactly d.
func (f *fleet) assertElapsed(d time.Duration) {
	f.Helper()
	f.assertElapsedBetween(d, d)
}

func (f *fleet) assertElapsedBetween(least, most time.Duration) {
	f.Helper()
	f.assertTrue(least <= f.elapsed() && f.elapsed() <= most, "took %v, want %v to %v", f.elapsed(), least, most)
}

// assertValidUntil checks that lock.Until() is the stopwatch time d.
func (f *fleet) assertValidUntil(lock *redlock.Lock, d time.Duration) {
	f.Helper()
	f.assertEqual("Until", lock.Until().Sub(f.stopwatchStart), d)
}

// assertTokensIncrease checks that each lock has a greater token than the one before.
func (f *fleet) assertTokensIncrease(locks ...*redlock.Lock) {
	f.Helper()
	for i, lock := range locks[1:] {
		f.assertTrue(lock.Token() > locks[i].Token(), "token %d after %d", lock.Token(), locks[i].Token())
	}
}

var sentinelNames = map[error]string{
	redlock.ErrHeld:          "ErrHeld",
	redlock.ErrNoQuorum:      "ErrNoQuorum",
	redlock.ErrLost:          "ErrLost",
	redlock.ErrReleased:      "ErrReleased",
	redlock.ErrNotHeld:       "ErrNotHeld",
	redlock.ErrClosed:        "ErrClosed",
	redlock.ErrDuplicateNode: "ErrDuplicateNode",
	redlock.ErrConfig:        "ErrConfig",
	context.Canceled:         "Canceled",
	context.DeadlineExceeded: "DeadlineExceeded",
}

// sentinelsOf returns the errors in sentinelNames that err matches.
func sentinelsOf(err error) []error {
	all := slices.SortedFunc(maps.Keys(sentinelNames), func(a, b error) int {
		return cmp.Compare(sentinelNames[a], sentinelNames[b])
	})
	return slices.DeleteFunc(all, func(kind error) bool { return !errors.Is(err, kind) })
}

// assertErrorIs checks that err matches every error in want and no other error in sentinelNames. If want is empty, err
// must be nil.
func (f *fleet) assertErrorIs(err error, want ...error) {
	f.Helper()
	missing := slices.ContainsFunc(want, func(e error) bool { return !errors.Is(err, e) })
	extra := slices.ContainsFunc(sentinelsOf(err), func(e error) bool { return !slices.Contains(want, e) })
	f.assertTrue(!missing && !extra && (err == nil) == (len(want) == 0), "error %v, want %q", err, want)
}

func (f *fleet) assertNoError(err error) {
	f.Helper()
	f.assertErrorIs(err)
}

// errOf discards the first of two results.
func errOf[T any](_ T, err error) error { return err }

// mustLock stops the test unless an acquisition succeeded. It keeps the lock reachable until the test ends.
func (f *fleet) mustLock(lock *redlock.Lock, err error) *redlock.Lock {
	f.Helper()
	if err != nil || lock == nil {
		f.Fatalf("lock %v, error %v", lock, err)
	}
	f.keep(lock)
	return lock
}

// keep adds a lock to f.acquired. Unlike mustLock, it may be called from any goroutine.
func (f *fleet) keep(lock *redlock.Lock) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.acquired = append(f.acquired, lock)
}

// unlockWhenCancelled makes each acquired lock behave like a holder that stops as soon as Close asks it to.
func (f *fleet) unlockWhenCancelled() {
	for _, lock := range f.acquired {
		context.AfterFunc(lock.Context(), func() { _ = lock.Unlock(background) })
	}
}

// assertEndedWith checks that the lock is no longer held and its Context is cancelled, both with the given cause.
func (f *fleet) assertEndedWith(lock *redlock.Lock, cause error) {
	f.Helper()
	f.assertTrue(lock.Err() == cause, "Err is %v, want %v itself", lock.Err(), cause) // Applications compare it with ==.
	f.assertErrorIs(lock.Context().Err(), context.Canceled)
	f.assertErrorIs(context.Cause(lock.Context()), cause)
}

// assertErrorContains checks that the message of err contains every substring.
func (f *fleet) assertErrorContains(err error, substrings ...string) {
	f.Helper()
	for _, substring := range substrings {
		f.assertTrue(err != nil && strings.Contains(err.Error(), substring), "%q does not contain %q", err, substring)
	}
}

// nodesInError returns the indexes of the nodes that err names, in order.
func nodesInError(err error) (nodes []int) {
	switch e := err.(type) {
	case *redlock.NodeError:
		return []int{int(e.Node[len("node")] - '1')}
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			nodes = append(nodes, nodesInError(inner)...)
		}
	}
	return nodes
}

func (f *fleet) assertErrorNamesNodes(err error, nodes ...int) {
	f.Helper()
	f.assertTrue(slices.Equal(nodesInError(err), nodes), "%q does not name exactly the nodes %v", err, nodes)
}

// assertNoOwnKeys checks that no lock or queue key exists right now. It ignores keys that hold foreignValue.
func (f *fleet) assertNoOwnKeys() {
	f.Helper()
	left := f.leftoverKeys()
	f.assertTrue(left == nil, "left behind: %v", left)
}

// healAndAssertClean removes all link faults and sleeps until pending requests have finished, which takes at most a
// second. It then checks that the Lockers are idle and that no lock or queue key is left, except foreign keys.
func (f *fleet) healAndAssertClean() {
	f.Helper()
	for _, c := range f.clients {
		c.setLinks(healthy)
	}
	if f.embedded == nil {
		time.Sleep(700 * ms) // Failed releases are retried in this time.
	}
	time.Sleep(300 * ms)
	f.assertNoOwnKeys()
	for _, c := range f.clients {
		c.assertLockerIdle()
	}
}

func (f *fleet) unlock(locks ...*redlock.Lock) {
	f.Helper()
	for _, lock := range locks {
		f.assertNoError(lock.Unlock(background))
	}
}

// unlockAndAssertClean unlocks the locks and calls healAndAssertClean.
func (f *fleet) unlockAndAssertClean(locks ...*redlock.Lock) {
	f.Helper()
	f.unlock(locks...)
	f.healAndAssertClean()
}

// assertConfigError checks that err is an ErrConfig whose message contains every substring.
func (f *fleet) assertConfigError(err error, words ...string) {
	f.Helper()
	f.assertErrorIs(err, redlock.ErrConfig)
	f.assertErrorContains(err, words...)
}

// assertNoKeysMatching fails if any node has a key that matches pattern.
func (f *fleet) assertNoKeysMatching(pattern string) {
	f.Helper()
	f.assertEqual("keys that are left", len(f.embedded.Keys(pattern)), 0)
}
