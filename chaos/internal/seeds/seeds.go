// Package seeds says how many plans the tests of the chaos suite play.
package seeds

import "os"

// Long is the environment variable that asks for all plans, as the nightly run does. Any non-empty value counts.
const Long = "REDLOCK_TEST_LONG"

// Some returns all if the variable Long is set, and otherwise few.
func Some[T any](few, all T) T {
	if os.Getenv(Long) != "" {
		return all
	}
	return few
}
