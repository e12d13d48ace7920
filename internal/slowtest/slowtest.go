// Package slowtest keeps tests that take many seconds out of a plain go test, which must stay below four minutes
// on two cores.
//
// CI runs them before each merge, with REDLOCK_TEST_SLOW=1. The long run, REDLOCK_TEST_LONG=1, includes them, but
// CI cannot use that variable because it also asks for searches that take an hour.
package slowtest

import (
	"os"
	"testing"
)

// Enabled reports whether the environment asks for the slow tests.
func Enabled() bool {
	return os.Getenv("REDLOCK_TEST_SLOW") != "" || os.Getenv("REDLOCK_TEST_LONG") != ""
}

// SkipUnlessEnabled skips the test unless the environment asks for the slow tests.
func SkipUnlessEnabled(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("this test is slow: set REDLOCK_TEST_SLOW=1 or REDLOCK_TEST_LONG=1")
	}
}
