//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"
	"time"
	"unsafe"
)

const continueSignal = syscall.SIGCONT

// listen has the signals sent that are passed on to the command, or end the
// wait for its locks.
func listen(signals chan<- os.Signal) {
	notifyUnlessIgnored(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT,
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH)
	// A broken pipe must not end us on the way to a release. Caught, unlike
	// ignored, it is back to normal in the command.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}

// listenForJobControl adds the signals that a job in another process group would miss.
// Nothing is renewed while redlock is stopped, so the job stops with it.
func listenForJobControl(signals chan<- os.Signal) {
	notifyUnlessIgnored(signals, syscall.SIGTSTP, syscall.SIGCONT)
}

// suspendAfter stops this process, if it has passed on a signal that asks for that.
func suspendAfter(n syscall.Signal) {
	if n == syscall.SIGTSTP {
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	}
}

// dieOfInterrupt ends this process by SIGINT, which nobody may listen for any more. It returns
// in the first process of a container, which the kernel protects from that.
func dieOfInterrupt() {
	if os.Getpid() == 1 {
		return
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
	time.Sleep(5 * time.Second) // Another thread may take the signal, a moment later.
}

// ends says whether a signal ends a program that waits for a lock.
func ends(s os.Signal) bool {
	switch s {
	case syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT:
		return true
	}
	return false
}

// targetsOf says who gets a signal that does not end a program.
func targetsOf(n syscall.Signal, ownGroup bool) jobPart {
	switch {
	case n == syscall.SIGUSR1 || n == syscall.SIGUSR2: // They end whoever does not expect them.
		return commandOnly
	case !ownGroup: // The terminal has sent it to the job too.
		return 0
	case n == syscall.SIGWINCH:
		return groupAndCommand
	}
	return wholeJob
}

// foreground says whether we are in the foreground of a terminal.
func foreground() bool {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0) // whatever our own streams are
	if err != nil {
		return false
	}
	defer tty.Close()
	var group int32
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, tty.Fd(), syscall.TIOCGPGRP, uintptr(unsafe.Pointer(&group)))
	return errno == 0 && int(group) == syscall.Getpgrp()
}
