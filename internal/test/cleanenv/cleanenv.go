// Package cleanenv keeps the tests away from a developer's servers and settings. Importing it removes the variables
// that configure redlock and other clients from the environment of a test binary, and so of its child processes.
//
// Only test files may import it, because applications and their tests must keep their environment. Package structure
// checks that every test package that needs it imports it.
package cleanenv

import (
	"os"
	"slices"
	"strings"
)

// clearedPrefixes match the variables of redlock, and those of the clients and tools that the tests use.
var clearedPrefixes = []string{"REDLOCK_", "REDISCLI_", "VALKEYCLI_", "PG", "MYSQL", "MARIADB_", "COMPOSE_", "OTEL_"}

// controlPrefixes match the variables that select tests or a variant of the code under test.
var controlPrefixes = []string{"REDLOCK_TEST_", "REDLOCK_MUTANT", "REDLOCK_REACHED", "REDLOCK_CONTROL"}

// testSettings are the variables of the product that are meant for tests. CI collects failed chaos runs from
// REDLOCK_CHAOS_DIR, and the container tests need REDLOCK_IMAGE on a host that cannot build an image.
var testSettings = []string{"REDLOCK_CHAOS_DIR", "REDLOCK_IMAGE"}

// clearedBy is the variable that holds the path of the test binary that has cleared the environment.
const clearedBy = "REDLOCK_TEST_CLEARED_BY"

func init() {
	// Without /proc the path is unknown, and any test binary that has cleared the environment counts as this one.
	self, err := os.Executable()
	if parent, isChild := os.LookupEnv(clearedBy); isChild && (parent == self || err != nil) {
		return // A test has started its own binary again, and has set any such variables on purpose.
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); Clears(name) {
			_ = os.Unsetenv(name)
		}
	}
	_ = os.Setenv(clearedBy, self)
}

// Clears reports whether importing this package removes the variable with the given name.
func Clears(name string) bool {
	name = strings.ToUpper(name) // Windows ignores the case of variable names.
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	isKept := slices.ContainsFunc(controlPrefixes, hasPrefix) || slices.Contains(testSettings, name)
	return slices.ContainsFunc(clearedPrefixes, hasPrefix) && !isKept
}
