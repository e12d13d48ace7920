// Package seeds selects how many plans the tests of the chaos suite run.
package seeds

import "os"

// LongEnv is the environment variable that asks for all plans, as the nightly run does. Any non-empty value counts.
const LongEnv = "REDLOCK_TEST_LONG"

// IsLongRun reports whether the environment variable named by LongEnv is set.
func IsLongRun() bool { return os.Getenv(LongEnv) != "" }

// ShortOrLong returns long if IsLongRun reports true, and otherwise short.
func ShortOrLong[T any](short, long T) T {
	if IsLongRun() {
		return long
	}
	return short
}
