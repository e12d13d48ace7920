// Package slowtest keeps tests that take many seconds out of a plain go test, which must stay below three minutes
// on two cores.
//
// CI runs them before each merge, with REDLOCK_TEST_SLOW=1. The long run, REDLOCK_TEST_LONG=1, includes them, but
// CI cannot use that variable because it also asks for searches that take an hour.
package slowtest

import (
	"flag"
	"os"
	"testing"
)

// Enabled reports whether the environment or the flag -run asks for the slow tests. The flag counts because a test
// that was chosen by name must not print "ok" without having run.
func Enabled() bool {
	if flag.Lookup("test.run").Value.String() != "" {
		return true
	}
	return os.Getenv("REDLOCK_TEST_SLOW") != "" || os.Getenv("REDLOCK_TEST_LONG") != ""
}

// SkipUnlessEnabled skips the test unless the slow tests are enabled.
func SkipUnlessEnabled(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("this test is slow: set REDLOCK_TEST_SLOW=1, or choose it with -run")
	}
}
