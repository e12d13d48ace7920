package main

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"unsafe"
)

const subreaper = 36 // PR_SET_CHILD_SUBREAPER

// prepare has the job end should this program be killed: it would go on with a lock
// that nobody renews. And it has all become our children whose parents have ended.
func (j *job) prepare() {
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, subreaper, 1, 0)
	j.guard = newGuard(j.own)
	if j.own || j.guard == nil { // else the guard finds the others by their parent
		j.cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	}
}

// guarded tells the guard what to kill.
func (j *job) guarded() {
	if j.guard != nil {
		_, _ = fmt.Fprintln(j.guard.ask, j.whole())
	}
}

// unguarded is for a job that is over. What it has left behind may go on.
func (j *job) unguarded() {
	if j.guard != nil {
		_ = j.guard.cmd.Process.Kill()
	}
}

// told says whether the job has got a signal that we have got.
func (j *job) told(n syscall.Signal) bool {
	if group, err := syscall.Getpgid(j.cmd.Process.Pid); !j.own && err == nil && group != syscall.Getpgrp() {
		return false // as an interactive shell, which makes a group of its own
	}
	if j.guard == nil {
		return j.typed(n)
	}
	return j.guard.heard(n)
}

// members are the processes of the job that run, each with its parent.
func (j *job) members() map[int]int {
	group := j.cmd.Process.Pid
	if !j.own {
		group = syscall.Getpgrp()
	}
	all := kin(os.Getpid(), group)
	if all == nil {
		return j.any()
	}
	if j.guard != nil {
		delete(all, j.guard.cmd.Process.Pid)
	}
	if !j.over() {
		all[j.cmd.Process.Pid] = os.Getpid() // whatever its group
	}
	return all
}

// reap takes note of the end of processes that we have not started, or they stay as
// zombies. The status of the command is for somebody else; that it was stopped is not.
func (j *job) reap() {
	for {
		pid, stopped, by, errno := wait(0, 0, syscall.WEXITED|syscall.WSTOPPED|syscall.WNOWAIT)
		switch {
		case errno == syscall.EINTR:
		case errno != 0: // there are none any more
			return
		case pid != j.cmd.Process.Pid:
			_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG|syscall.WUNTRACED, nil)
		case !stopped:
			<-j.ended
		default:
			_, _, _, _ = wait(1, pid, syscall.WSTOPPED|syscall.WNOHANG) // it may go on already
			if by == syscall.SIGTTIN || by == syscall.SIGTTOU {
				j.say("the command is stopped, since it asks for the terminal in the background; it keeps the lock until kill %d ends it", os.Getpid())
			}
		}
	}
}

// wait is waitid(2), which the package syscall lacks.
func wait(kind, id, options int) (pid int, stopped bool, by syscall.Signal, errno syscall.Errno) {
	var info [32]int32 // siginfo_t
	_, _, errno = syscall.Syscall6(syscall.SYS_WAITID, uintptr(kind), uintptr(id), uintptr(unsafe.Pointer(&info)), uintptr(options), 0, 0)
	at := 2 + unsafe.Sizeof(uintptr(0))/4 // behind three words, aligned
	return int(info[at]), info[2] == 5 /* CLD_STOPPED */, syscall.Signal(info[at+2]), errno
}

var proc = "/proc" // a test has none

// kin are the processes that have come from one, directly or not, that run, and that are
// in this process group; each with its parent. It is nil if that cannot be told.
func kin(of, group int) map[int]int {
	found := map[int]int{}
	type process struct{ parent, group int }
	all := map[int]process{}
	dirs, _ := os.ReadDir(proc)
	for _, dir := range dirs {
		pid, err := strconv.Atoi(dir.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile(proc + "/" + dir.Name() + "/stat")
		var state string
		var p process
		// Its name is in brackets, and may hold anything.
		_, err = fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &p.parent, &p.group)
		if err == nil && state != "Z" {
			all[pid] = p
		}
	}
	if len(all) == 0 {
		return nil
	}
	for pid, p := range all {
		up := p.parent
		for up != of && up != 0 {
			up = all[up].parent
		}
		if up == of && p.group == group {
			found[pid] = p.parent
		}
	}
	return found
}
