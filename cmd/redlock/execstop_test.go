//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// guardReady lets the guard learn that the job has begun. Of a signal before that it cannot know
// whether the job has got it too, and so the job may get it twice.
const guardReady = "sleep 0.3; "

// tidying is a job that tells its process and that of its shell, tidies up when it is
// asked to end, and tells then how often it was asked and whether it has the lock still.
func tidying(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "job")
	writeFile(t, file, `
		for s in TERM INT HUP QUIT; do trap "n=\$((n+1)) by=$s" $s; done
		`+guardReady+`echo $PPID; echo $$
		until [ $n ]; do sleep 0.05; done
		sleep 0.5
		echo "$by $n, $(`+binary+` inspect a --table --node-timeout 3s | grep -o 'is held' || echo 'others may have it')"`, 0o644)
	return "sh " + file + "; echo next"
}

// TestExecStops: whoever stops a shell, and how ever, the lock is held until what the
// shell has started has ended too, and that is asked to end once.
func TestExecStops(t *testing.T) {
	t.Parallel()
	const each, again = syscall.Signal(-1), syscall.Signal(-2)
	for _, c := range []struct {
		what     string
		ours, sh syscall.Signal // what we get, and what the shell
		heard    string
		status   int
	}{
		{"kill", syscall.SIGTERM, 0, "TERM", 128 + 15},
		{"kill -INT", syscall.SIGINT, 0, "INT", 128 + 2},
		{"kill -HUP", syscall.SIGHUP, 0, "HUP", 128 + 1},
		{"kill -QUIT", syscall.SIGQUIT, 0, "QUIT", 128 + 3},
		{"kill of the shell", 0, syscall.SIGTERM, "TERM", 128 + 15},
		{"kill -9 of the shell", 0, syscall.SIGKILL, "TERM", 128 + 9},
		{"kill of each process", syscall.SIGTERM, each, "TERM", 128 + 15}, // systemctl stop
		{"kill twice at once", syscall.SIGTERM, again, "TERM", 128 + 15},  // timeout(1)
	} {
		t.Run(c.what, func(t *testing.T) {
			if c.sh < 0 && runtime.GOOS != "linux" {
				t.Skip("only Linux has a guard that knows")
			}
			t.Parallel()
			fleet := redlocktest.New(t, 3)
			voting(t, fleet, slowTTL)
			k := talking(t, fleet.URLs(), execArgs("--name", "a", "--grace", "15s", "--", "sh", "-c", tidying(t))...)
			sh, job := k.pid(t), k.pid(t)
			switch c.sh {
			case 0:
			case each:
				_ = syscall.Kill(job, syscall.SIGTERM)
				for _, pid := range children(t, k.cmd.Process.Pid) {
					_ = syscall.Kill(pid, syscall.SIGTERM)
				}
			case again:
				_ = k.cmd.Process.Signal(c.ours)
				time.Sleep(20 * time.Millisecond)
			default:
				_ = syscall.Kill(sh, c.sh)
			}
			if c.ours != 0 {
				_ = k.cmd.Process.Signal(c.ours)
			}
			k.expect(t, c.heard+" 1, is held")
			k.ends(t, c.status)
			if left := fleet.Keys("a"); len(left) > 0 || strings.Contains(k.errs.String(), "redlock") {
				t.Errorf("left on the nodes: %v; stderr %q", left, k.errs.String())
			}
		})
	}
}

func children(t *testing.T, of int) (pids []int) {
	t.Helper()
	threads, _ := filepath.Glob("/proc/" + strconv.Itoa(of) + "/task/*/children")
	for _, thread := range threads {
		text, _ := os.ReadFile(thread)
		for _, word := range strings.Fields(string(text)) {
			pid, err := strconv.Atoi(word)
			if err != nil {
				t.Fatal(err)
			}
			pids = append(pids, pid)
		}
	}
	return pids
}

// TestExecStopsAfterGrace: what does not end is killed, and the lock is free then.
func TestExecStopsAfterGrace(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--grace", "200ms", "--", "sh", "-c", `sh -c 'trap "" TERM; echo $$; while :; do sleep 0.05; done'; echo next`)...)
	job := k.pid(t)
	_ = k.cmd.Process.Signal(syscall.SIGTERM)
	k.ends(t, 128+15)
	if alive(job) {
		t.Error("the lock is free, and the job goes on")
	}
	wantAll(t, k.errs.String(), `^redlock: what the command had started goes on after the grace of 200ms, and is killed$`)
}

// TestExecStopsBackground: what a script has started with & ignores SIGINT, and is to hear
// of the end before it is killed.
func TestExecStopsBackground(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--grace", "10s", "--", "sh", "-c", `sh -c 'trap "echo tidied; exit" TERM; echo ready; while :; do sleep 0.05; done' & wait`)...)
	k.expect(t, "ready")
	_ = k.cmd.Process.Signal(syscall.SIGINT)
	k.expect(t, "tidied")
	k.ends(t, 128+2)
}

// TestExecStopsTwoWays: systemd can send SIGHUP after SIGTERM. Each comes once.
func TestExecStopsTwoWays(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--grace", "6s", "--", "sh", "-c", `trap 'exit 5' TERM; trap : HUP
		sh -c 'trap "n=\$((n+1))" TERM; trap : HUP; echo ready; until [ $n ]; do sleep 0.05; done
			for i in 1 2 3 4 5 6 7 8; do sleep 0.5; done; echo "TERM $n"' & wait; wait`)...)
	k.expect(t, "ready")
	_ = k.cmd.Process.Signal(syscall.SIGTERM)
	time.Sleep(10 * time.Millisecond)
	_ = k.cmd.Process.Signal(syscall.SIGHUP)
	k.expect(t, "TERM 1")
	k.ends(t, 5)
}

// TestExecStopsLate: who signals all processes may reach us after the shell has ended.
func TestExecStopsLate(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has a guard that knows")
	}
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	script := "trap 'exit 5' TERM; " + strings.Replace(tidying(t), "; echo next", " & wait", 1)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--grace", "15s", "--", "sh", "-c", script)...)
	_, job := k.pid(t), k.pid(t)
	for _, pid := range append(children(t, k.cmd.Process.Pid), job) {
		_ = syscall.Kill(pid, syscall.SIGTERM)
	}
	time.Sleep(2 * together) // a machine that shuts down is busy
	_ = k.cmd.Process.Signal(syscall.SIGTERM)
	k.expect(t, "TERM 1, is held")
	k.ends(t, 5)
}

// TestExecGuardStopped: whoever stops all processes may let only redlock go on.
func TestExecGuardStopped(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has a guard")
	}
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--", "sh", "-c", `trap 'echo told; exit 5' TERM; echo $$; while :; do sleep 0.05; done`)...)
	job := k.pid(t)
	for _, pid := range children(t, k.cmd.Process.Pid) {
		if pid != job {
			_ = syscall.Kill(pid, syscall.SIGSTOP)
		}
	}
	_ = k.cmd.Process.Signal(syscall.SIGTERM)
	k.expect(t, "told")
	k.ends(t, 5)
}

// TestExecLeavesBehind: what a command that ends by itself has started may go on.
func TestExecLeavesBehind(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--", "sh", "-c", `sleep 1000 >/dev/null 2>&1 & echo $!`)...)
	left := k.pid(t)
	k.ends(t, 0)
	if !alive(left) {
		t.Error("it was killed")
	}
	_ = syscall.Kill(left, syscall.SIGKILL)
}

// TestExecOfAnotherUser: who cannot be signalled is named at once, and keeps the lock. Root
// without the right to signal others is like any user.
func TestExecOfAnotherUser(t *testing.T) {
	if _, err := exec.LookPath("setpriv"); err != nil || os.Getuid() != 0 {
		missing(t, "root", "it takes root, and setpriv")
	}
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	for _, script := range []string{"%", "%; echo next"} { // the command itself, or below a shell
		script = strings.ReplaceAll(script, "%", `setpriv --reuid 65534 --clear-groups sh -c 'sleep 1000 & echo $$; echo $!; wait'`)
		args := append([]string{"--bounding-set=-kill", "--", binary}, execArgs("--name", "a", "--grace", "100ms", "--", "sh", "-c", script)...)
		k := talkingTo(t, exec.Command("setpriv", args...), fleet.URLs())
		job, child := k.pid(t), k.pid(t)
		_ = k.cmd.Process.Signal(syscall.SIGTERM)
		named := "redlock: process " + strconv.Itoa(job) + " is another user's and cannot be ended from here"
		eventually(t, "it is named", func() bool { return strings.Contains(k.errs.String(), named) })
		operate(t, fleet, exitHeld, execArgs("--name", "a", "--wait", "300ms", "--", "true")...)
		if n := strings.Count(k.errs.String(), "another user's"); n != 1 { // its child ends with it
			t.Errorf("named %d times: %s", n, k.errs.String())
		}
		_ = syscall.Kill(job, syscall.SIGKILL)
		_ = syscall.Kill(child, syscall.SIGKILL)
		_ = k.cmd.Wait()
		eventually(t, "the lock is free", func() bool { return len(fleet.Keys("a")) == 0 })
	}
	if runtime.GOOS != "linux" {
		return // only its guard knows
	}
	args := append([]string{"--bounding-set=-kill", "--", binary}, execArgs("--name", "a", "--", "setpriv", "--reuid", "65534", "--clear-groups",
		"sh", "-c", `trap 'sleep 0.5; exit 3' TERM; `+guardReady+`echo ready; while :; do sleep 0.05; done`)...)
	k := talkingTo(t, exec.Command("setpriv", args...), fleet.URLs())
	k.expect(t, "ready")
	for _, pid := range append(children(t, k.cmd.Process.Pid), k.cmd.Process.Pid) { // systemctl stop
		_ = syscall.Kill(pid, syscall.SIGTERM)
	}
	k.ends(t, 3)
	if strings.Contains(k.errs.String(), "redlock") {
		t.Errorf("it has heard the signal, and is named: %s", k.errs.String())
	}
}
