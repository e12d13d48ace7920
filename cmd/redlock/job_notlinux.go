//go:build !linux

package main

import (
	"syscall"
	"time"
)

// runIfHelper returns at once: only on Linux does exec start this program again.
func runIfHelper() {}

func (j *job) supervise() (supervision, syscall.Signal) { return j.superviseInProcess(), 0 }

func dieWithParent(*syscall.SysProcAttr) {}

var programStart = time.Now()

// bootClock is Go's monotonic clock, on which the library keeps its locks on these systems.
func bootClock() time.Duration { return time.Since(programStart) }
