//go:build unix

package job

import (
	"os"
	"syscall"
	"unsafe"
)

// inTerminalForeground reports whether this process is in the foreground process group of a terminal.
func inTerminalForeground() bool {
	// /dev/tty is the controlling terminal, even if the standard streams are redirected.
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer tty.Close()
	var groupID int32
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, tty.Fd(), syscall.TIOCGPGRP, uintptr(unsafe.Pointer(&groupID)))
	return errno == 0 && int(groupID) == syscall.Getpgrp()
}
