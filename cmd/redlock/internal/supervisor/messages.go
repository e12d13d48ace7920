package supervisor

import (
	"errors"
	"io/fs"
	"os/exec"
	"syscall"
	"time"
)

// This file defines the messages between redlock and the supervisor. They are encoded with
// encoding/gob, which preserves strings that are not UTF-8. Every point in time is a reading of Now,
// a clock that both processes share.

// MaxPendingNotices is how many messages for the user may wait to be printed. Further ones are dropped.
const MaxPendingNotices = 64

// These exit statuses mean that the command could not be started. Shells use the same numbers.
const (
	exitCannotRun = 126
	exitNotFound  = 127
)

// Spec is the first message to a supervisor. It describes the job to start.
type Spec struct {
	// Path, Args and Env have the same meaning as in exec.Cmd.
	Path string
	Args []string
	Env  []string

	// HolderPID is the process ID of the redlock process that holds the locks.
	HolderPID int
	// OwnGroup gives the command a process group of its own. Otherwise the command stays in redlock's group.
	OwnGroup bool
	// ForwardToCommandOnly keeps forwarded signals from the command's descendants. It does not affect the signals
	// with which the supervisor itself ends a job.
	ForwardToCommandOnly bool
	// ValidUntil is when the first of the locks expires unless it is renewed.
	ValidUntil time.Duration
	// Grace is the time that the job gets between SIGTERM and SIGKILL.
	Grace time.Duration
	// GraceAfterSIGTERM replaces a shorter Grace if somebody has stopped the job with SIGTERM. It applies only until
	// the locks are lost or about to expire, or until the request to stop is repeated.
	GraceAfterSIGTERM time.Duration
	// LeastGrace is how much of the Grace a postponement must leave; see Update.PostponedUntil.
	LeastGrace time.Duration
	// KillMargin is a safety margin: the job gets SIGKILL at least this long before ValidUntil.
	KillMargin time.Duration
}

// Update is any message to a supervisor after the Spec. Fields with the zero value are ignored.
type Update struct {
	// ValidUntil is the new expiry of the locks after a renewal. The supervisor ignores it if it is earlier
	// than the expiry that the supervisor already has.
	ValidUntil time.Duration
	// PostponedUntil spares the job SIGTERM until that time, as long as the LeastGrace is left of its locks.
	PostponedUntil time.Duration
	// LockLost reports that a lock was lost before it expired.
	LockLost bool
	// Signal is a signal that redlock has received.
	Signal syscall.Signal
	// GroupSignal is a signal that was sent to the whole process group that redlock shares with the job.
	GroupSignal syscall.Signal
}

// Report is a message from a supervisor process. The first report is empty, and means that the
// supervisor is ready for the Spec.
type Report struct {
	// Notice is a line for the user. The supervisor leaves printing to redlock, because a write may block.
	Notice string
	// Outcome is set in the last report, and only there.
	Outcome *Outcome
}

// Outcome describes how a job has ended.
type Outcome struct {
	// ExitStatus is the command's exit status, 128 + n if signal n ended the command, or 126 or 127
	// if there is a StartError.
	ExitStatus int
	// Started is false if there is a StartError, if the locks were about to expire before the start,
	// or if a terminating signal arrived before the start.
	Started bool
	// StartError is the reason why the command could not be started.
	StartError string
	// Expired is true if the locks were not renewed in time, so that the supervisor ended the job or did not
	// start it.
	Expired bool
	// StopRequested is true if a signal asked the job to end.
	StopRequested bool
	// StopDelivered is true if such a signal is known to have reached the command. Forwarding is delayed, so a
	// command may finish without receiving the signal.
	StopDelivered bool
	// StopSignal is the last such signal that redlock received during the job, or 0. Package job sets it.
	StopSignal syscall.Signal
}

// StartFailure returns the outcome of a command that could not be started because of err.
func StartFailure(err error) Outcome {
	status := exitCannotRun
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		status = exitNotFound
	}
	// These two error types repeat the command's name, which redlock prints anyway.
	if errors.As(err, new(*fs.PathError)) || errors.As(err, new(*exec.Error)) {
		err = errors.Unwrap(err)
	}
	return Outcome{ExitStatus: status, StartError: err.Error()}
}
