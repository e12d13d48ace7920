//go:build !linux

package procs

import "time"

// monotonic falls back to the wall clock, which all processes share. If that clock jumps during a run, the history is
// invalid.
func monotonic() time.Duration { return time.Duration(time.Now().UnixNano()) }
