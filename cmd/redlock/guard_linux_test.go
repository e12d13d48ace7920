package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// children are the command and its guard.
func (k *child) children() (pids []int) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", k.Process.Pid))
	for _, thread := range threads {
		for word := range strings.FieldsSeq(read(thread)) {
			pid, _ := strconv.Atoi(word)
			pids = append(pids, pid)
		}
	}
	return pids
}

func TestGuard(t *testing.T) {
	scenes{
		"knows of a kill of each process, as by systemctl stop": stops("TERM", 128+15, func(k *child, _, job int) {
			kill(syscall.SIGTERM, slices.Concat([]int{job}, k.children(), []int{k.Process.Pid})...)
		}),
		"and of two at once, as by timeout(1)": stops("TERM", 128+15, func(k *child, _, _ int) {
			k.signal(syscall.SIGTERM)
			time.Sleep(20 * time.Millisecond)
			k.signal(syscall.SIGTERM)
		}),
		"and of one that reaches redlock after the shell has ended": func(t *testing.T, b bed) {
			k := b.exec("--grace 15s", "trap 'exit 5' TERM; "+b.tidying()+" & wait")
			_, job := k.pid(), k.pid()
			kill(syscall.SIGTERM, append(k.children(), job)...)
			time.Sleep(2 * together) // a machine that shuts down is busy
			k.signal(syscall.SIGTERM)
			k.expect("TERM 1, is held")
			k.ends(5)
		},
		"forgets a signal that came before the job began": func(t *testing.T, _ bed) {
			g := newGuard(true)
			defer func() { _ = g.cmd.Wait() }()
			defer g.ask.Close()
			kill(syscall.SIGTERM, g.cmd.Process.Pid)
			time.Sleep(2 * together)
			_, _ = fmt.Fprintln(g.ask, 0)
			before := g.heard(syscall.SIGTERM)
			kill(syscall.SIGTERM, g.cmd.Process.Pid)
			if after := g.heard(syscall.SIGTERM); before || !after {
				t.Errorf("heard before the job began: %v, after: %v", before, after)
			}
		},
		"may be stopped, by who lets only redlock go on": func(t *testing.T, b bed) {
			k := b.exec("", `trap 'echo told; exit 5' TERM; echo $$; `+forever)
			job := k.pid()
			kill(syscall.SIGSTOP, slices.DeleteFunc(k.children(), func(pid int) bool { return pid == job })...)
			k.signal(syscall.SIGTERM)
			k.expect("told")
			k.ends(5)
		},
		"kills the job of a redlock that is killed, and cannot renew": func(t *testing.T, b bed) {
			k := b.exec("", "trap '' HUP TERM; echo $$; sh -c 'echo $$; "+forever+"'; echo next")
			child, grandchild := k.pid(), k.pid()
			time.Sleep(5 * together) // on a busy machine the guard is told a moment after the start
			k.signal(syscall.SIGKILL)
			gone(t, child, grandchild)
		},
	}.play(t)
}

func TestNoZombieIsLeft(t *testing.T) {
	scenes{
		"of a child that we have not started, as the first process of a container": func(t *testing.T, b bed) {
			k := b.exec("", untilTold, "sh", "-c", `sleep 0.2 & echo $!; exec "$0" "$@"`)
			orphan := k.pid()
			k.expect("ready")
			eventually(t, "it is gone", func() bool { return syscall.Kill(orphan, 0) != nil })
			k.signal(syscall.SIGUSR1)
			k.ends(5)
		},
		"after the command was stopped, and went on at once": func(t *testing.T, b bed) {
			k := b.exec("", `trap '(sleep 0.1 & echo $!)' USR1; echo $$; `+forever)
			sh := k.pid()
			for i := range 4000 {
				kill(when(i%2 == 0, syscall.SIGSTOP, syscall.SIGCONT), sh)
				time.Sleep(200 * time.Microsecond)
			}
			k.signal(syscall.SIGUSR1)
			orphan := k.pid()
			eventually(t, "it is gone", func() bool { return syscall.Kill(orphan, 0) != nil })
			k.signal(syscall.SIGTERM)
			k.ends(128 + 15)
		},
	}.play(t)
}

// TestMembersWithoutProc: what runs in the group of the job is found all the same.
func TestMembersWithoutProc(t *testing.T) {
	defer func(was string) { proc = was }(proc)
	proc = t.TempDir()
	j := &job{cmd: exec.Command("sleep", "1000"), own: true, ended: make(chan struct{})}
	j.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	k := start(t, j.cmd)
	close(j.ended) // the command was another
	running := j.members()
	k.signal(syscall.SIGKILL)
	k.ends(-1)
	if ended := j.members(); len(running) == 0 || len(ended) > 0 {
		t.Errorf("the lock is kept for %v while it runs, and for %v when it has ended", running, ended)
	}
}

// TestJobOfAnotherUser: who cannot be signalled is named at once, and keeps the lock. Root
// without the right to signal others is like any user.
func TestJobOfAnotherUser(t *testing.T) {
	if _, err := exec.LookPath("setpriv"); err != nil || os.Getuid() != 0 {
		missing(t, "root", "it takes root, and setpriv")
	}
	t.Parallel()
	const nobody = "setpriv --reuid 65534 --clear-groups sh -c "
	b, user := voting(t), []string{"setpriv", "--bounding-set=-kill", "--"}
	for _, next := range []string{"", "; echo next"} { // the command itself, or below a shell
		k := b.exec("--grace 100ms", nobody+`'sleep 1000 & echo $$; echo $!; wait'`+next, user...)
		job, child := k.pid(), k.pid()
		k.signal(syscall.SIGTERM)
		k.awaits(fmt.Sprintf("^redlock: process %d is another user's and cannot be ended from here", job))
		b.exec("--wait 300ms", "true").ends(exitHeld, "held by another")
		if errs := read(k.errs); strings.Count(errs, "another user's") != 1 { // its child ends with it
			t.Errorf("not named once: %s", errs)
		}
		kill(syscall.SIGKILL, job, child)
		_ = k.Wait()
		b.free()
	}
	k := b.exec("", "exec "+nobody+`'trap "sleep 0.5; exit 3" TERM; `+guardReady+`echo ready; `+forever+`'`, user...)
	k.expect("ready")
	kill(syscall.SIGTERM, append(k.children(), k.Process.Pid)...) // systemctl stop: it has heard, and is not named
	k.ends(3)
}
