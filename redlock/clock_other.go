//go:build !linux

package redlock

import "time"

// suspended is always 0: this platform does not tell. Here a machine must not be
// suspended while it holds a lock.
func suspended(time.Time) time.Duration { return 0 }
