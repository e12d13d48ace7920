//go:build !linux

package supervisor

import "time"

var programStart = time.Now()

// Now returns the time since the program started, on Go's monotonic clock. The library measures the
// validity of locks on the same clock on systems other than Linux.
func Now() time.Duration { return time.Since(programStart) }
