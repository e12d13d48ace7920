package main

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

const (
	clockBoottime = 7 // CLOCK_BOOTTIME
	timerAbsolute = 1 // TFD_TIMER_ABSTIME
)

// bootClock is the time since the machine was booted. It goes on during a suspension, as the
// clocks of the nodes do, and is the same for redlock and its supervisor.
func bootClock() time.Duration {
	var now syscall.Timespec
	// The call cannot fail on a kernel that Go runs on.
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano())
}

// addBootTimer makes the alarm ring as soon as a suspended machine wakes after the deadline.
// Kernels before 3.15 have no such timer, and there the alarm stays as it is.
func (a *alarm) addBootTimer() {
	fd, _, errno := syscall.Syscall(syscall.SYS_TIMERFD_CREATE, clockBoottime, syscall.O_CLOEXEC|syscall.O_NONBLOCK, 0)
	if errno != 0 {
		return
	}
	a.setBootTimer = func(deadline time.Duration) {
		setting := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(deadline))}
		_, _, _ = syscall.Syscall6(syscall.SYS_TIMERFD_SETTIME, fd, timerAbsolute, uintptr(unsafe.Pointer(&setting)), 0, 0, 0)
	}
	timer := os.NewFile(fd, "timer")
	go func() {
		var expirations [8]byte
		for {
			if _, err := timer.Read(expirations[:]); err != nil {
				return
			}
			a.ring()
		}
	}()
}
