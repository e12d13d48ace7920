//go:build unix

package proctree

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
)

// unixTree is the Tree on Unix. With a Finder it contains all descendants of this process. Without
// one it contains the command, and the command's process group if the command has its own.
//
// Only Poll reaps children, and Poll runs in the same goroutine that sends signals. So no signal is
// sent to the command's process ID after the system may have reused that ID.
type unixTree struct {
	config Config
	// commandPID is the process ID of the command.
	commandPID int
	// groupID is the process group in which the command was started.
	groupID int
	// groupEnded is set once the command's own group was found empty. Its ID may be reused after that.
	groupEnded bool
	state      State
	// childSignals receives SIGCHLD.
	childSignals chan os.Signal
	// warnedUnsignallablePIDs holds the IDs of the processes that redlock may not signal and has already warned about.
	warnedUnsignallablePIDs map[int]bool
}

// Start starts the command with the standard streams and the inherited descriptors of this process.
func Start(config Config) (Tree, error) {
	t := &unixTree{
		config:                  config,
		groupID:                 syscall.Getpgrp(),
		childSignals:            make(chan os.Signal, 1),
		warnedUnsignallablePIDs: map[int]bool{},
	}
	signal.Notify(t.childSignals, syscall.SIGCHLD)
	process, err := config.startCommand()
	if err != nil {
		return nil, err
	}
	t.commandPID = process.Pid
	if config.OwnGroup {
		t.groupID = t.commandPID
	}
	return t, nil
}

// Recipients returns the part of a job to which a non-terminating signal is forwarded.
// The parameter ownGroup says whether the job has a process group of its own. The parameter scope limits
// the recipients, except for SIGTSTP and SIGCONT: the whole job must pause while redlock cannot renew its locks.
func Recipients(sig syscall.Signal, ownGroup bool, scope Part) Part {
	switch {
	case sig == syscall.SIGUSR1 || sig == syscall.SIGUSR2:
		// These two signals would end any descendant that does not expect them.
		return CommandOnly
	case !ownGroup:
		// The job shares the foreground group, so the terminal has sent it the signal already.
		return 0
	case sig == syscall.SIGWINCH:
		return GroupAndCommand & scope
	}
	return WholeJob
}

func (t *unixTree) Changed() <-chan os.Signal { return t.childSignals }

func (t *unixTree) Poll() State {
	hasChildren := t.reapChildren()
	if t.state.CommandEnded && t.hasLiveOwnGroup() {
		t.groupEnded = syscall.Kill(-t.groupID, 0) != nil
	}
	if t.config.Finder != nil {
		// This process adopts the orphans of the job, so the job is over when this process has no children
		// left. A search of all processes could miss one that forks and exits, but this test cannot.
		t.state.Running = hasChildren
	} else {
		t.state.Running = !t.state.CommandEnded || t.hasLiveOwnGroup()
	}
	return t.state
}

// hasLiveOwnGroup reports whether the job has a process group of its own that was not yet found
// empty. Only then is it safe to signal the group as a whole.
func (t *unixTree) hasLiveOwnGroup() bool { return t.config.OwnGroup && !t.groupEnded }

// reapChildren collects the children that have ended, and reports whether any children are left.
func (t *unixTree) reapChildren() (hasChildren bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return false
		case pid == 0:
			return true
		case t.isCommand(pid):
			t.handleCommandStatus(status)
		}
	}
}

// handleCommandStatus records that the command has ended, or warns that the terminal has stopped it.
func (t *unixTree) handleCommandStatus(status syscall.WaitStatus) {
	switch {
	case status.Exited():
		t.state = State{CommandEnded: true, ExitStatus: status.ExitStatus()}
	case status.Signaled():
		t.state = State{CommandEnded: true, ExitStatus: signals.ExitStatus(status.Signal()), EndedBy: status.Signal()}
	case status.StopSignal() == syscall.SIGTTIN || status.StopSignal() == syscall.SIGTTOU:
		// The terminal stops a whole process group. If redlock is in that group, no warning is needed: the
		// shell reports the stop, and the stopped redlock no longer renews the lock.
		groupID, _ := syscall.Getpgid(t.commandPID)
		if t.config.OwnGroup || groupID != t.groupID {
			t.config.Notify("the command was suspended because it tried to use the terminal from the background; "+
				"the lock is still held: run kill %d to terminate the job", t.config.HolderPID)
		}
	}
}

func (t *unixTree) PIDs() []int {
	var pids []int
	for _, process := range t.listProcesses() {
		pids = append(pids, process.PID)
	}
	return pids
}

func (t *unixTree) Signal(sig syscall.Signal, parts Part) {
	// The processes are listed before any is signalled. A process may react to the signal by
	// starting a child that cleans up, and that child must not get the signal.
	processes := t.listProcesses()
	signalGroup := t.shouldSignalGroup(parts)
	if signalGroup {
		_ = syscall.Kill(-t.groupID, sig) // A signal to the group also reaches processes that are just being started.
	}
	for _, process := range processes {
		part := t.partOf(process)
		if parts&part == 0 {
			continue
		}
		signalledWithGroup := signalGroup && part&OriginalGroup != 0
		if !signalledWithGroup {
			_ = syscall.Kill(process.PID, sig)
		}
		// The warning is about ending a process, which these signals are not meant to do.
		if sig != syscall.SIGCONT && sig != syscall.SIGUSR1 && sig != syscall.SIGUSR2 {
			t.warnIfOwnedByOtherUser(process)
		}
	}
}

// shouldSignalGroup reports whether Signal addresses the job's process group as a whole.
func (t *unixTree) shouldSignalGroup(parts Part) bool {
	if !t.hasLiveOwnGroup() || parts&OthersInGroup == 0 {
		return false
	}
	excludesCommand := parts&CommandInGroup == 0 && !t.state.CommandEnded
	// Without a Finder, the other processes can be reached only through the group. Reaching them matters more
	// than sparing the command a repeated signal.
	return !excludesCommand || t.config.Finder == nil
}

func (t *unixTree) Kill() {
	if t.hasLiveOwnGroup() {
		_ = syscall.Kill(-t.groupID, syscall.SIGKILL)
	}
	// Direct children are killed first, because they can be listed quickly. The slower search for all
	// descendants would miss a process that keeps forking and exiting. Such a process is an orphan, and so
	// has become a direct child.
	if t.config.Finder != nil {
		for _, pid := range t.config.Finder.Children() {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	t.Signal(syscall.SIGKILL, WholeJob)
}

// listProcesses returns those processes of the job whose IDs can be found.
func (t *unixTree) listProcesses() []Process {
	var processes []Process
	if !t.state.CommandEnded {
		// The command is listed even if the Finder cannot see it.
		groupID, _ := syscall.Getpgid(t.commandPID)
		processes = append(processes, Process{PID: t.commandPID, ParentPID: os.Getpid(), GroupID: groupID})
	}
	if t.config.Finder == nil {
		return processes
	}
	for _, descendant := range t.config.Finder.Descendants() {
		if !t.isCommand(descendant.PID) {
			processes = append(processes, descendant)
		}
	}
	return processes
}

// isCommand reports whether pid is the ID of the command, and the command has not ended.
func (t *unixTree) isCommand(pid int) bool { return pid == t.commandPID && !t.state.CommandEnded }

// partOf returns the part of the job to which a process belongs.
func (t *unixTree) partOf(process Process) Part {
	switch {
	case process.GroupID == t.groupID && t.isCommand(process.PID):
		return CommandInGroup
	case process.GroupID == t.groupID:
		return OthersInGroup
	case t.isCommand(process.PID):
		return DetachedCommand
	}
	return DetachedOthers
}

// warnIfOwnedByOtherUser warns once about a process that redlock may not signal because it belongs to another
// user. There is no warning for its children, because whoever ends the parent ends them too.
func (t *unixTree) warnIfOwnedByOtherUser(process Process) {
	if t.warnedUnsignallablePIDs[process.PID] || !belongsToOtherUser(process.PID) || belongsToOtherUser(process.ParentPID) {
		return
	}
	t.warnedUnsignallablePIDs[process.PID] = true
	t.config.Notify("cannot terminate process %d because it belongs to another user: stop it with \"sudo kill %d\"; "+
		"to avoid this, run redlock itself with sudo instead of using sudo in the job", process.PID, process.PID)
}

// belongsToOtherUser reports whether this process lacks the permission to signal the given process.
func belongsToOtherUser(pid int) bool { return syscall.Kill(pid, 0) == syscall.EPERM }
