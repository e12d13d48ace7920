package check

import (
	"testing"
	"time"
)

func TestCasesOfFeatures(t *testing.T) {
	judgeCases(t, "testdata/features.txt", time.Millisecond, "plan features joined,failonnoquorum\n")
}
