//go:build unix

package signals

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

// Continue is the signal that resumes a stopped process.
const Continue = syscall.SIGCONT

// NotifyForwarded relays to channel all signals that are forwarded to a job or end a wait for a lock.
func NotifyForwarded(channel chan<- os.Signal) {
	NotifyUnlessIgnored(channel, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT,
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH)
	// A broken pipe must not end this process before it has released its locks. SIGPIPE is caught
	// rather than ignored, because the job would inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}

// NotifyJobControl relays to channel the signals that suspend and resume a process. They must be forwarded to
// a job in another process group. That job has to be suspended together with redlock, because a suspended
// redlock does not renew its locks.
func NotifyJobControl(channel chan<- os.Signal) {
	NotifyUnlessIgnored(channel, syscall.SIGTSTP, syscall.SIGCONT)
}

// SuspendIfRequested suspends this process if the signal is SIGTSTP. That does not happen by itself, because
// redlock catches SIGTSTP in order to forward it.
func SuspendIfRequested(sig syscall.Signal) {
	if sig == syscall.SIGTSTP {
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	}
}

// DieOfInterrupt ends this process with SIGINT. The caller must have stopped catching SIGINT. The call
// returns in the first process of a container, which the kernel protects from signals.
func DieOfInterrupt() {
	if os.Getpid() == 1 {
		return
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
	time.Sleep(5 * time.Second) // The signal may be delivered to another thread, a moment later.
}

// IsTerminating reports whether the signal is SIGINT, SIGTERM, SIGHUP or SIGQUIT.
func IsTerminating(sig os.Signal) bool {
	switch sig {
	case syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT:
		return true
	}
	return false
}
