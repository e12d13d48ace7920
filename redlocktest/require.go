package redlocktest

import (
	"os"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/process"
)

// HasServer reports whether the Processes option is available, which requires a Unix system with redis-server on PATH.
func HasServer() bool { return process.Available() }

// ServerVersion returns the first line of output from redis-server --version, or "" if redis-server is not found.
func ServerVersion() string { return process.Version() }

// HasFaketime reports whether the Faketime and ClockRate options are available. The first call in a process checks this
// by starting and then killing a redis-server.
func HasFaketime() bool { return checkFaketime() == nil && HasServer() }

// checkFaketime returns an error if Faketime cannot work. In a synctest bubble it only looks for the library, because
// waiting for a server would hang the bubble.
func checkFaketime() error {
	if inBubble() {
		return process.CheckFaketimeInstalled()
	}
	return process.CheckFaketime()
}

// RequireServer skips the test, with installation instructions, if redis-server is not available. If the
// REDLOCK_TEST_REQUIRE environment variable contains "redis", as it does in this project's CI, the test fails instead,
// so that a skipped test is not mistaken for a passing test.
func RequireServer(t testing.TB) {
	t.Helper()
	if !HasServer() {
		skipOrFail(t, "redis", "no redis-server on PATH: cannot run tests that use real servers"+
			" (install it with: apt install redis-server, brew install redis, ...)")
	}
}

// RequireFaketime is like RequireServer, but also requires libfaketime. Use it for fleets with the Faketime or
// ClockRate option. The corresponding REDLOCK_TEST_REQUIRE value is "faketime".
func RequireFaketime(t testing.TB) {
	t.Helper()
	RequireServer(t)
	if err := checkFaketime(); err != nil {
		skipOrFail(t, "faketime", err.Error()+"; cannot run tests that use clock faults")
	}
}

// skipIfOnlyServersAreTested skips a test of embedded nodes if REDLOCK_TEST_ONLY is "servers". Runs against other
// server versions set that value, because embedded nodes do not depend on the installed server.
func skipIfOnlyServersAreTested(t testing.TB, opts []Option) {
	t.Helper()
	if os.Getenv("REDLOCK_TEST_ONLY") == "servers" && !newConfig(0, opts).processes {
		t.Skip("this test uses embedded nodes, and REDLOCK_TEST_ONLY=servers selects only tests that use real servers")
	}
}

// skipOrFail skips a test that lacks a dependency, or fails the test if REDLOCK_TEST_REQUIRE names that dependency.
func skipOrFail(t testing.TB, dependency, message string) {
	t.Helper()
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), dependency) {
		t.Fatal(message + "; REDLOCK_TEST_REQUIRE lists this dependency as required")
	}
	t.Skip(message)
}
