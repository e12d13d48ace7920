// Package slowtest keeps tests out of a plain go test if they take long or depend on the speed of the machine. That
// default suite must pass on a busy machine, and take less than two minutes on two idle cores.
//
// CI runs the slow tests before each merge, with REDLOCK_TEST_SLOW=1. The long run, REDLOCK_TEST_LONG=1, includes them,
// but CI cannot use that variable because it also asks for searches that take an hour.
package slowtest

import (
	"flag"
	"os"
	"testing"
)

// IsRaceBuild is true if the race detector is enabled, which makes tests about ten times slower.
var IsRaceBuild bool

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

// SkipUnlessEnabledOrRace is like SkipUnlessEnabled, but never skips the test under the race detector. CI has no time
// to run all slow tests with -race, so this function marks those that are worth it.
func SkipUnlessEnabledOrRace(t testing.TB) {
	t.Helper()
	if !IsRaceBuild {
		SkipUnlessEnabled(t)
	}
}
