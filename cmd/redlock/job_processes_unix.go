//go:build unix

package main

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// unixProcesses are those of a job on Unix. With a finder they are all descendants of this
// process. Without one they are the command, and its process group if it has one of its own.
//
// Only poll reaps, and in the goroutine that signals. So the number of the command is never
// signalled after it may have become that of another process.
type unixProcesses struct {
	finder processFinder // may be nil
	notify func(format string, args ...any)

	command     int
	group       int  // the process group in which the command was started
	ownGroup    bool // that group has no members but those of the job
	groupEnded  bool // its own group was found empty, and the number may be that of another
	redlock     int  // the process that holds the locks
	state       jobState
	childEvents chan os.Signal
	named       map[int]bool // processes of other users that the user was told of
}

// startProcesses starts the command with the standard streams and the inherited descriptors of this process.
func startProcesses(spec jobSpec, finder processFinder, notify func(string, ...any)) (jobProcesses, error) {
	p := &unixProcesses{
		finder:      finder,
		notify:      notify,
		group:       syscall.Getpgrp(),
		ownGroup:    spec.OwnGroup,
		redlock:     spec.Holder,
		childEvents: make(chan os.Signal, 1),
		named:       map[int]bool{},
	}
	signal.Notify(p.childEvents, syscall.SIGCHLD)
	cmd := &exec.Cmd{Path: spec.Path, Args: spec.Args, Env: spec.Env, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: spec.OwnGroup}
	dieWithParent(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p.command = cmd.Process.Pid
	if spec.OwnGroup {
		p.group = p.command
	}
	return p, nil
}

func (p *unixProcesses) changed() <-chan os.Signal { return p.childEvents }

func (p *unixProcesses) poll() jobState {
	hasChildren := p.reap()
	if p.state.commandEnded && p.ownGroup && !p.groupEnded {
		p.groupEnded = syscall.Kill(-p.group, 0) != nil
	}
	if p.finder != nil {
		// Orphans become children of this process, so a job without children is over. Unlike a
		// search, this cannot miss a process that forks and exits.
		p.state.running = hasChildren
	} else {
		p.state.running = !p.state.commandEnded || p.ownGroup && !p.groupEnded
	}
	return p.state
}

// reap collects the children that have ended, and reports whether others are left.
func (p *unixProcesses) reap() (hasChildren bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return false
		case pid == 0:
			return true
		case pid == p.command && !p.state.commandEnded:
			p.noteCommand(status)
		}
	}
}

func (p *unixProcesses) noteCommand(status syscall.WaitStatus) {
	switch {
	case status.Exited():
		p.state = jobState{commandEnded: true, status: status.ExitStatus()}
	case status.Signaled():
		p.state = jobState{commandEnded: true, status: signalStatus(status.Signal()), endedBy: status.Signal()}
	case status.StopSignal() == syscall.SIGTTIN || status.StopSignal() == syscall.SIGTTOU:
		// The terminal stops a whole process group. If redlock is in it, the shell reports that, and the lock is not kept.
		group, _ := syscall.Getpgid(p.command)
		if p.ownGroup || group != p.group {
			p.notify("the command is stopped, since it asks for the terminal in the background; it keeps the lock until kill %d ends it", p.redlock)
		}
	}
}

func (p *unixProcesses) signal(n syscall.Signal, parts jobPart) {
	if parts == commandOnly {
		if !p.state.commandEnded {
			_ = syscall.Kill(p.command, n)
		}
		return
	}
	// The search comes first: a process that the signal makes start another, to clean up, shall keep that.
	members := p.members()
	if p.ownGroup && !p.groupEnded && parts&jobGroup != 0 {
		_ = syscall.Kill(-p.group, n) // This also reaches what is being started.
	}
	for _, member := range members {
		part := p.partOf(member)
		if parts&part == 0 {
			continue
		}
		if part != jobGroup || !p.ownGroup || p.groupEnded {
			_ = syscall.Kill(member.pid, n)
		}
		if n != syscall.SIGCONT {
			p.nameIfForeign(member)
		}
	}
}

func (p *unixProcesses) kill() {
	// The search for all descendants takes a while, and a process that keeps forking and
	// exiting would be gone by its end. Such a process is an orphan, and so a child.
	if p.ownGroup && !p.groupEnded {
		_ = syscall.Kill(-p.group, syscall.SIGKILL)
	}
	if p.finder != nil {
		for _, pid := range p.finder.children() {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	p.signal(syscall.SIGKILL, wholeJob)
}

// members are the processes of the job that are known by their numbers.
func (p *unixProcesses) members() []descendant {
	var members []descendant
	if !p.state.commandEnded {
		// The command is known even where the finder cannot see it.
		group, _ := syscall.Getpgid(p.command)
		members = append(members, descendant{pid: p.command, parent: os.Getpid(), group: group})
	}
	if p.finder == nil {
		return members
	}
	for _, found := range p.finder.descendants() {
		if !p.isCommand(found.pid) {
			members = append(members, found)
		}
	}
	return members
}

func (p *unixProcesses) isCommand(pid int) bool { return pid == p.command && !p.state.commandEnded }

func (p *unixProcesses) partOf(member descendant) jobPart {
	switch {
	case member.group == p.group:
		return jobGroup
	case p.isCommand(member.pid):
		return detachedCommand
	}
	return detachedOthers
}

// nameIfForeign tells the user once of a process that may not be signalled. Its children are
// left out, since whoever ends it ends those too.
func (p *unixProcesses) nameIfForeign(member descendant) {
	if p.named[member.pid] || !foreign(member.pid) || foreign(member.parent) {
		return
	}
	p.named[member.pid] = true
	p.notify("process %d is another user's and cannot be ended from here: it goes on until \"sudo kill %d\". Start redlock with sudo, not the job",
		member.pid, member.pid)
}

// foreign says whether we may not signal a process.
func foreign(pid int) bool { return syscall.Kill(pid, 0) == syscall.EPERM }
