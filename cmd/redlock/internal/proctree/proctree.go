// Package proctree starts the command of "redlock exec", and tracks and signals the tree of processes
// that grows from it. The command and all of its descendants are called the job.
//
// How much of the tree is visible depends on the system. On Linux the calling process adopts orphans
// and searches /proc, so it finds every descendant. On other Unix systems the tree is the command and
// its process group. Elsewhere the tree is only the command.
//
// Package supervisor decides when to signal or kill. This package only suggests the pause between repeated
// attempts to kill, in [KillInterval].
package proctree

import (
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Part is a bit set that selects some of the processes of a job.
type Part uint8

const (
	// CommandInGroup selects the command if it is still in the process group in which it was started.
	CommandInGroup Part = 1 << iota
	// OthersInGroup selects all other processes in that group.
	OthersInGroup
	// DetachedCommand selects the command if it has left its original process group.
	DetachedCommand
	// DetachedOthers selects all other processes that have left the original process group.
	DetachedOthers

	// CommandOnly selects the command in whichever group it is.
	CommandOnly = CommandInGroup | DetachedCommand
	// OriginalGroup selects the process group in which the command was started.
	OriginalGroup = CommandInGroup | OthersInGroup
	// GroupAndCommand selects the original process group, and the command even if it has left that group.
	GroupAndCommand = OriginalGroup | DetachedCommand
	// WholeJob selects every process of the job.
	WholeJob = GroupAndCommand | DetachedOthers
)

// State is a snapshot of the processes of a job.
type State struct {
	// Running is true while any process of the job exists.
	Running bool
	// CommandEnded is true once the command itself has ended. Its descendants may still run.
	CommandEnded bool
	// ExitStatus is the exit status of a command that has ended, as a shell would show it.
	ExitStatus int
	// EndedBy is the signal that ended the command, or 0 if the command runs or has exited by itself.
	EndedBy syscall.Signal
}

// Tree is the set of processes of a job, as far as the system can tell them from other processes.
type Tree interface {
	// Changed returns a channel that is ready when Poll may return a new state.
	Changed() <-chan os.Signal
	// Poll collects the processes that have ended, and returns the current state.
	Poll() State
	// PIDs returns the IDs of those processes of the job that can be found.
	PIDs() []int
	// Signal sends a signal to a part of the job.
	Signal(syscall.Signal, Part)
	// Kill sends SIGKILL to the whole job. It may miss a process that is just being started, so the
	// caller repeats it until the job has ended.
	Kill()
}

// Config describes the command that Start runs.
type Config struct {
	// Path, Args and Env have the same meaning as in exec.Cmd.
	Path string
	Args []string
	Env  []string

	// OwnGroup gives the command a new process group. Otherwise it joins the group of the calling process.
	OwnGroup bool
	// HolderPID is the process ID of the redlock process that holds the locks. It appears in messages to the
	// user.
	HolderPID int
	// Finder finds the descendants of the calling process. It is nil on systems that cannot do so.
	Finder Finder
	// Notify queues a message that redlock prints for the user.
	Notify func(format string, args ...any)
}

// command returns the configured command, connected to the standard streams of this process.
func (c Config) command() *exec.Cmd {
	return &exec.Cmd{Path: c.Path, Args: c.Args, Env: c.Env, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
}

// Finder finds the descendants of the calling process, in whichever process group they are.
type Finder interface {
	// Descendants returns all descendants, each parent before its children.
	Descendants() []Process
	// Children returns the IDs of the direct children. It is much quicker than Descendants, but
	// finds nothing on some kernels.
	Children() []int
}

// Process identifies a process, its parent and its process group.
type Process struct {
	PID       int
	ParentPID int
	GroupID   int
}

// KillInterval returns how long to wait before the next attempt to kill a job, given the time since
// the first attempt. The interval grows, because a process of another user may survive for hours.
func KillInterval(elapsed time.Duration) time.Duration {
	return min(max(elapsed/10, time.Millisecond), time.Second)
}
