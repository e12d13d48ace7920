//go:build race

package sim

import (
	"runtime"
	"testing"
)

// Under the race detector, GOMAXPROCS is 1 while any simulation runs, and is restored when the last simulation ends.
func TestLimitProcessorsRestoresGOMAXPROCS(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	endFirst := limitProcessors()
	endSecond := limitProcessors()
	endFirst()
	during := runtime.GOMAXPROCS(0)
	endSecond()
	if during != 1 || runtime.GOMAXPROCS(0) != 3 {
		t.Errorf("GOMAXPROCS is %d during a simulation and %d afterwards, want 1 and 3", during, runtime.GOMAXPROCS(0))
	}
}
