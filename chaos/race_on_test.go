//go:build race

package chaos

// The race detector makes the code ten times slower, so the tests run fewer plans and allow more time.
const (
	raceEnabled = true
	// racePlanDivisor divides the number of generated plans.
	racePlanDivisor = 10
	// raceSlowdown multiplies all durations in real-time plans.
	raceSlowdown = 2
)
