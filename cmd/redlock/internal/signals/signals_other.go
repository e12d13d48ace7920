//go:build !unix

package signals

import (
	"os"
	"os/signal"
	"syscall"
)

// Continue stands in for SIGCONT, which systems other than Unix lack.
const Continue = syscall.Signal(-1)

// NotifyForwarded relays Ctrl-C to channel. The job gets Ctrl-C from the console that it shares with redlock.
func NotifyForwarded(channel chan<- os.Signal) { signal.Notify(channel, os.Interrupt) }

// NotifyJobControl does nothing, because only Unix has signals that suspend and resume a process.
func NotifyJobControl(chan<- os.Signal) {}

// SuspendIfRequested does nothing, because only Unix has a signal that suspends a process.
func SuspendIfRequested(syscall.Signal) {}

// DieOfInterrupt does nothing, because only on Unix can a process end itself with a signal.
func DieOfInterrupt() {}

// IsTerminating returns true, because Ctrl-C is the only signal that is caught on these systems.
func IsTerminating(os.Signal) bool { return true }
