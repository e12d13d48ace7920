// Package seeds selects how many plans the tests of the chaos suite run.
package seeds

import "os"

// Long is the environment variable that asks for all plans, as the nightly run does. Any non-empty value counts.
const Long = "REDLOCK_TEST_LONG"

// IsLongRun reports whether the environment variable named by Long is set.
func IsLongRun() bool { return os.Getenv(Long) != "" }

// Some returns all in a long run, and otherwise few.
func Some[T any](few, all T) T {
	if IsLongRun() {
		return all
	}
	return few
}
