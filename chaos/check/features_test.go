package check

import "testing"

// These cases cover the progress checks for multilock.Join, FailOnNoQuorum and forced unlocks.
func TestCasesOfFeatures(t *testing.T) {
	runStrictCases(t, "testdata/features.txt", simulatedRoundTrip, "plan features joined,failonnoquorum\n")
}
