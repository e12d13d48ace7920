package redlocktest

import (
	"os"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/process"
)

// HasServer reports whether the option Processes can work here: redis-server is on PATH, and the system is a Unix.
func HasServer() bool { return process.Available() }

// ServerVersion returns the first line that redis-server --version prints, or "" if there is no redis-server.
func ServerVersion() string { return process.Version() }

// HasFaketime reports whether the options Faketime and ClockRate can work here.
func HasFaketime() bool { return process.CheckFaketime() == nil && HasServer() }

// RequireServer skips the test if there is no redis-server, with a message that says what to install. If the
// environment variable REDLOCK_TEST_REQUIRE contains "redis", as it does in CI, RequireServer fails the test instead,
// so that a skipped test is not mistaken for a passed one.
func RequireServer(t testing.TB) {
	t.Helper()
	if !HasServer() {
		skipOrFail(t, "redis", "no redis-server on PATH: the part on real processes is left out"+
			" (install it with: apt install redis-server, brew install redis, ...)")
	}
}

// RequireFaketime is like RequireServer, for fleets with the option Faketime or ClockRate. It also requires
// libfaketime, which is called "faketime" in REDLOCK_TEST_REQUIRE.
func RequireFaketime(t testing.TB) {
	t.Helper()
	RequireServer(t)
	if err := process.CheckFaketime(); err != nil {
		skipOrFail(t, "faketime", err.Error()+"; the part on wrong clocks is left out")
	}
}

// skipOrFail skips a test that lacks a dependency, or fails the test if REDLOCK_TEST_REQUIRE names that dependency.
func skipOrFail(t testing.TB, dependency, message string) {
	t.Helper()
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), dependency) {
		t.Fatal(message + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(message)
}
