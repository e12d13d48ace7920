// Package require provides the assertions that the tests of this repository share. A failed assertion stops the test,
// so call these functions only from the goroutine that runs it.
//
// The package imports only the standard library, because the test dependencies of a package are added to the go.sum
// file of every application that imports it.
package require

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// NoError fails the test if err is not nil.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("unexpected error: %v", err)
	}
}

// ErrorIs fails the test unless err matches target according to [errors.Is].
func ErrorIs(t testing.TB, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got error %v, want %v", err, target)
	}
}

// ErrorContains fails the test unless err is non-nil and its message contains every substring.
func ErrorContains(t testing.TB, err error, substrings ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("got no error, want one that contains %q", substrings)
	}
	Contains(t, err.Error(), substrings...)
}

// Contains fails the test unless text contains every substring.
func Contains(t testing.TB, text string, substrings ...string) {
	t.Helper()
	for _, substring := range substrings {
		if !strings.Contains(text, substring) {
			t.Fatalf("%q is missing from:\n%s", substring, text)
		}
	}
}

// Equal fails the test unless got equals want. The description names the value in the failure message.
func Equal[T comparable](t testing.TB, description string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %+v, want %+v", description, got, want)
	}
}

// Eventually polls condition until it returns true, and fails the test if that takes longer than timeout.
// The description completes the phrase "waiting until".
func Eventually(t testing.TB, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	start := time.Now()
	for !condition() {
		elapsed := time.Since(start)
		if elapsed > timeout {
			t.Fatalf("timed out after %v waiting until %s", timeout, description)
		}
		time.Sleep(pollInterval(elapsed))
	}
}

// EventuallyNoError retries operation until it succeeds. After timeout, it fails the test with the last error.
func EventuallyNoError(t testing.TB, timeout time.Duration, operation func() error) {
	t.Helper()
	start := time.Now()
	for {
		err := operation()
		if err == nil {
			return
		}
		elapsed := time.Since(start)
		if elapsed > timeout {
			t.Fatalf("still failing after %v: %v", timeout, err)
		}
		time.Sleep(pollInterval(elapsed))
	}
}

// pollInterval grows with the elapsed time, so that a long wait takes little CPU time from parallel tests.
func pollInterval(elapsed time.Duration) time.Duration {
	return min(5*time.Millisecond+elapsed/20, 100*time.Millisecond)
}
