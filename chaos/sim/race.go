//go:build race

package sim

import (
	"runtime"
	"sync"
)

// Under -race the process has one processor while there is any bubble: package racecrash has
// the reason. That package takes the others for good, which the tests of users would suffer from.
func init() {
	var mu sync.Mutex
	var bubbles, processors int
	alone = func() func() {
		mu.Lock()
		defer mu.Unlock()
		if bubbles++; bubbles == 1 {
			processors = runtime.GOMAXPROCS(1)
		}
		return func() {
			mu.Lock()
			defer mu.Unlock()
			if bubbles--; bubbles == 0 {
				runtime.GOMAXPROCS(processors)
			}
		}
	}
}
