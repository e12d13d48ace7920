// Package signals classifies the operating system's signals for "redlock exec" and its helper
// processes, and hides the differences between Unix and other systems.
//
// A terminating signal is SIGINT, SIGTERM, SIGHUP or SIGQUIT. It ends a wait for a lock, and is
// forwarded to a running job. All terminating signals except SIGHUP also ask the job to stop.
package signals

import (
	"os"
	"os/signal"
	"syscall"
)

// NotifyUnlessIgnored calls signal.Notify for those of the wanted signals that are not ignored. So SIGHUP
// under nohup, and SIGINT in a shell's background job, stay ignored, also for the job. Go preserves an
// inherited "ignore" only for these two signals.
func NotifyUnlessIgnored(channel chan<- os.Signal, wanted ...os.Signal) {
	for _, sig := range wanted {
		if !signal.Ignored(sig) {
			signal.Notify(channel, sig)
		}
	}
}

// RequestsStop reports whether a signal asks a job to end. SIGHUP does not, because many programs
// take SIGHUP as a request to reload their settings.
func RequestsStop(sig os.Signal) bool { return IsTerminating(sig) && sig != syscall.SIGHUP }

// ExitStatus returns the exit status that shells show for a process that the signal has ended.
func ExitStatus(sig syscall.Signal) int { return 128 + int(sig) }
