//go:build !linux

package proctree

import "syscall"

// DieWithParent does nothing. Only on Linux does redlock have the kernel kill a process when its parent ends.
func DieWithParent(*syscall.SysProcAttr) {}
