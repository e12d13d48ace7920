package bootclock

import (
	"math"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// These are the numbers of two clocks in clock_gettime(2). Only CLOCK_BOOTTIME runs during a suspension.
const (
	clockMonotonic = 1
	clockBoottime  = 7
)

var (
	// processStart is the origin from which System compares the wall clock with the monotonic clock.
	processStart = time.Now()

	// systemCache is shared by all Clocks of the process.
	systemCache suspensionCache
)

// System returns the total time that this machine has been suspended since it booted.
func System(now time.Time) time.Duration {
	wallElapsed := time.Duration(now.UnixNano() - processStart.UnixNano())
	monotonicElapsed := now.Sub(processStart)
	return systemCache.get(wallElapsed-monotonicElapsed, measureSuspension)
}

func measureSuspension() time.Duration {
	boottime := func() time.Duration { return readClock(clockBoottime) }
	monotonic := func() time.Duration { return readClock(clockMonotonic) }
	return clockOffset(boottime, monotonic)
}

// suspensionCache remembers the measured suspended time, to avoid most system calls. After a suspension, Linux
// sets the wall clock forward but not the monotonic clock. Go reads both cheaply. As long as their offset is
// unchanged, the last measurement is still right.
type suspensionCache struct {
	last atomic.Pointer[measurement]
}

// measurement is one reading of the suspended time. wallOffset is how far the wall clock was ahead of the
// monotonic clock at that moment.
type measurement struct {
	wallOffset time.Duration
	suspended  time.Duration
}

// get returns the suspended time. It calls measure only if wallOffset has changed since the last call.
// The caller has read wallOffset before the measurement, so a suspension between the two is noticed
// by the next call.
func (c *suspensionCache) get(wallOffset time.Duration, measure func() time.Duration) time.Duration {
	last := c.last.Load()
	if last != nil && (wallOffset-last.wallOffset).Abs() < minSuspension/5 {
		return last.suspended
	}
	latest := &measurement{wallOffset: wallOffset, suspended: measure()}
	c.last.Store(latest)
	return latest.suspended
}

// clockOffset returns how far clock is ahead of reference.
//
// On a busy machine, or in a container that has used up its CPU quota, the thread may be descheduled
// between the two readings. Such a delay must not look like a suspension, which would end a lock. So
// clockOffset measures up to five times and uses the quickest measurement. It stops early after a
// measurement that took less than a millisecond.
func clockOffset(clock, reference func() time.Duration) time.Duration {
	var offset time.Duration
	quickest := time.Duration(math.MaxInt64)
	for range 5 {
		before := reference()
		reading := clock()
		took := reference() - before
		if took < quickest {
			quickest = took
			offset = reading - before
		}
		if quickest < time.Millisecond {
			break
		}
	}
	return offset
}

// readClock returns the time of a system clock, or 0 if the system call fails.
func readClock(id uintptr) time.Duration {
	var ts syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0)
	if errno != 0 {
		return 0
	}
	return time.Duration(ts.Nano())
}
