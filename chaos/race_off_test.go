//go:build !race

package chaos

// See race_on_test.go.
const (
	raceEnabled     = false
	racePlanDivisor = 1
	raceSlowdown    = 1
)
