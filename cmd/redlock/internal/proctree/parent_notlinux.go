//go:build !linux

package proctree

import "syscall"

// DieWithParent does nothing. Only on Linux does a new process get a signal when its parent ends.
func DieWithParent(*syscall.SysProcAttr) {}
