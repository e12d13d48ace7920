package redlock

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// suspended is how long this machine has been suspended since it booted, in total.
func suspended(now time.Time) time.Duration {
	return lately.asleep(time.Duration(now.UnixNano()-started.UnixNano())-now.Sub(started), func() time.Duration {
		const monotonic, boottime = 1, 7
		return ahead(func() time.Duration { return readClock(boottime) }, func() time.Duration { return readClock(monotonic) })
	})
}

var (
	started = time.Now()
	lately  sleeper
)

// sleeper avoids most of the system calls. After a suspension Linux sets the wall clock
// forward, and CLOCK_BOOTTIME, but not CLOCK_MONOTONIC, which Go uses. While the wall
// clock has not moved against the monotonic one, the last result is still right.
type sleeper struct{ last atomic.Pointer[reading] }

type reading struct{ wall, asleep time.Duration }

// asleep returns the result of read. It reuses the last one if the wall clock is as far
// ahead of the monotonic clock as it was then.
func (s *sleeper) asleep(wall time.Duration, read func() time.Duration) time.Duration {
	if last := s.last.Load(); last != nil && (wall-last.wall).Abs() < minSleep/5 {
		return last.asleep
	}
	now := &reading{wall, read()} // in this order: a suspension in between is noticed next time
	s.last.Store(now)
	return now.asleep
}

// ahead is how far one clock is ahead of another. Between the two readings the thread may
// have to wait for a processor, on a busy machine or in a container that has used up its
// share. That must not look like a suspension, which would end a lock. So ahead reads up
// to five times, and takes the quickest reading. One that took less than a millisecond is
// used at once.
func ahead(clock, of func() time.Duration) (by time.Duration) {
	least := never
	for range 5 {
		before := of()
		now := clock()
		if took := of() - before; took < least {
			by, least = now-before, took
		}
		if least < time.Millisecond {
			break
		}
	}
	return by
}

func readClock(id uintptr) time.Duration {
	var ts syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		return 0
	}
	return time.Duration(ts.Nano())
}
