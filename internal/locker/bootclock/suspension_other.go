//go:build !linux

package bootclock

import "time"

// System always returns 0, because this platform does not report suspensions. On this platform a
// machine must not be suspended while it holds a lock.
func System(time.Time) time.Duration { return 0 }
