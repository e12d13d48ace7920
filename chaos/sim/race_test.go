//go:build race

package sim

import (
	"runtime"
	"testing"
)

// Whoever imports the suite keeps his processors, but for the time of bubbles.
func TestProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	first, second := alone(), alone()
	first()
	during := runtime.GOMAXPROCS(0)
	if second(); during != 1 || runtime.GOMAXPROCS(0) != 3 {
		t.Errorf("%d processors in a bubble, %d after all, were 3", during, runtime.GOMAXPROCS(0))
	}
}
