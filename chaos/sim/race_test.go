//go:build race

package sim

import (
	"runtime"
	"testing"
)

// A program that imports the suite keeps its GOMAXPROCS, except while a bubble runs.
func TestProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	first, second := limitProcessors(), limitProcessors()
	first()
	during := runtime.GOMAXPROCS(0)
	if second(); during != 1 || runtime.GOMAXPROCS(0) != 3 {
		t.Errorf("%d processors in a bubble, %d after all, were 3", during, runtime.GOMAXPROCS(0))
	}
}
