//go:build race

package sim

import (
	"runtime"
	"sync"
)

// Under the race detector, GOMAXPROCS is 1 while any bubble runs. Package racecrash explains why. That package is not
// imported here because it lowers GOMAXPROCS permanently, which would slow down the tests of users.
func init() {
	var mu sync.Mutex
	var bubbles, processors int
	limitProcessors = func() func() {
		mu.Lock()
		defer mu.Unlock()
		bubbles++
		if bubbles == 1 {
			processors = runtime.GOMAXPROCS(1)
		}
		return func() {
			mu.Lock()
			defer mu.Unlock()
			bubbles--
			if bubbles == 0 {
				runtime.GOMAXPROCS(processors)
			}
		}
	}
}
