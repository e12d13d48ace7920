package main

import (
	"syscall"
	"time"
)

// These are the messages between redlock and the supervisor of its job. Their fields are
// exported for encoding/gob, which keeps the bytes of a string as they are. Points in time
// are readings of bootClock, which both processes share.

// jobSpec is the first message to a supervisor, and says what it is to start.
type jobSpec struct {
	Path string
	Args []string
	Env  []string

	// Holder is the process number of redlock.
	Holder int
	// OwnGroup gives the command a process group of its own. Otherwise it stays in that of redlock.
	OwnGroup bool
	// Until is when the first of the locks ends unless it is renewed.
	Until time.Duration
	// Grace is the time between SIGTERM and SIGKILL.
	Grace time.Duration
	// KillMargin is how long before Until the job is killed at the latest.
	KillMargin time.Duration
}

// jobOrder is any later message to a supervisor. Fields that are zero say nothing.
type jobOrder struct {
	// Until replaces that of the jobSpec, if it is later.
	Until time.Duration
	// LockLost says that a lock was lost before its time.
	LockLost bool
	// Signal is one that redlock has received.
	Signal syscall.Signal
	// GroupSignal is one that was sent to the whole process group that redlock shares with the job.
	GroupSignal syscall.Signal
}

// jobReport is a message from a supervisor. The first one is empty, and says that it is ready.
type jobReport struct {
	// Notice is a line for the user. The supervisor does not write it, since that may block.
	Notice string
	// Outcome is in the last report.
	Outcome *jobOutcome
}

// jobOutcome says how a job has ended.
type jobOutcome struct {
	// Status is the exit status of the command, 128 + n if signal n ended it, or 126 or 127 with a StartError.
	Status int
	// Started is false if there is a StartError, if the locks were about to end, or if a signal came first.
	Started bool
	// StartError says why the command could not be started.
	StartError string
	// Expired says that the supervisor ended the job since the locks were not renewed in time.
	Expired bool
	// StopRequested says that a signal asked the job to end.
	StopRequested bool
}
