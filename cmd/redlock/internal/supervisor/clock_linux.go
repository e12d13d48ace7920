package supervisor

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

const (
	// clockBoottime is the kernel's constant CLOCK_BOOTTIME.
	clockBoottime = 7
	// timerAbsolute is the kernel's constant TFD_TIMER_ABSTIME.
	timerAbsolute = 1
)

// Now returns the time since the machine was booted. This clock keeps running while the machine is
// suspended, as the clocks of the nodes do, and reads the same in redlock and in its supervisor.
func Now() time.Duration {
	var now syscall.Timespec
	// The call cannot fail on any kernel that Go supports.
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano())
}

// addBootTimer makes the alarm ring as soon as a suspended machine wakes up after the deadline.
// On kernels before 3.15, which have no such timer, addBootTimer does nothing.
func (a *alarm) addBootTimer() {
	const flags = syscall.O_CLOEXEC | syscall.O_NONBLOCK
	fd, _, errno := syscall.Syscall(syscall.SYS_TIMERFD_CREATE, clockBoottime, flags, 0)
	if errno != 0 {
		return
	}
	a.setBootTimer = func(deadline time.Duration) {
		setting := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(deadline))}
		_, _, _ = syscall.Syscall6(syscall.SYS_TIMERFD_SETTIME, fd, timerAbsolute,
			uintptr(unsafe.Pointer(&setting)), 0, 0, 0)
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
