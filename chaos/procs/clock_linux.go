package procs

import (
	"syscall"
	"time"
	"unsafe"
)

// monotonic reads CLOCK_MONOTONIC, which all processes of a machine share.
func monotonic() time.Duration {
	var ts syscall.Timespec
	const clockMonotonic = 1
	// The call cannot fail with a valid clock and pointer.
	_, _, _ = syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}
