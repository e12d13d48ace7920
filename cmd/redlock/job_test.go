//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Parts of jobs.
const (
	forever   = "while :; do sleep 0.05; done"
	untilTold = "sleep 1000 & trap 'kill $!; exit 5' USR1; echo ready; wait"

	// guardReady lets the guard learn that the job has begun. Of a signal before that it cannot know
	// whether the job has got it too, and so the job may get it twice.
	guardReady = "sleep 0.3; "
)

// tidying is a job that tells the process of its shell and its own, tidies up when it is
// asked to end, and tells then how often it was asked and whether it has the lock still.
func (b bed) tidying() string {
	return `sh -c 'for s in TERM INT HUP QUIT; do trap "n=\$((n+1)) by=$s" $s; done
		` + guardReady + `echo $PPID; echo $$
		until [ $n ]; do sleep 0.05; done
		sleep 0.5
		echo "$by $n, $(` + binary + ` inspect a --table --node-timeout 3s --nodes ` + b.list() + ` | grep -o "is held")"'`
}

// is says whether a process is in a state, as ps has it.
func is(pid int, state string) bool {
	stat := read(fmt.Sprintf("/proc/%d/stat", pid))
	if stat == "" {
		out, _ := exec.Command("ps", "-o", "stat=", "-p", strconv.Itoa(pid)).Output()
		stat = string(out)
	}
	return strings.HasPrefix(strings.TrimSpace(stat[strings.LastIndex(stat, ")")+1:]), state) // its name may hold anything
}

// alive does not count a process that has ended and that nobody has waited for: its
// parent may be gone, and init slow.
func alive(pid int) bool { return syscall.Kill(pid, 0) == nil && !is(pid, "Z") }

// gone waits until processes have ended.
func gone(t *testing.T, pids ...int) {
	t.Helper()
	defer func() { kill(syscall.SIGKILL, pids...) }() // those that go on
	for ; len(pids) > 0; pids = pids[1:] {
		eventually(t, fmt.Sprintf("process %d has ended", pids[0]), func() bool { return !alive(pids[0]) })
	}
}

func kill(s syscall.Signal, pids ...int) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, s)
	}
}

// stops is the scene of a shell that is stopped in some way: the lock is held until what the
// shell has started has ended too, and that is asked to end once.
func stops(heard string, status int, stop func(k *child, sh, job int)) func(*testing.T, bed) {
	return func(t *testing.T, b bed) {
		k := b.exec("--grace 15s", b.tidying()+"; echo next")
		stop(k, k.pid(), k.pid())
		k.expect(heard + " 1, is held")
		k.ends(status)
		b.free()
	}
}

func TestJobStops(t *testing.T) {
	scenes{
		"kill":                 stops("TERM", 128+15, func(k *child, _, _ int) { k.signal(syscall.SIGTERM) }),
		"kill -INT":            stops("INT", 128+2, func(k *child, _, _ int) { k.signal(syscall.SIGINT) }),
		"kill -HUP":            stops("HUP", 128+1, func(k *child, _, _ int) { k.signal(syscall.SIGHUP) }),
		"kill -QUIT":           stops("QUIT", 128+3, func(k *child, _, _ int) { k.signal(syscall.SIGQUIT) }),
		"kill of the shell":    stops("TERM", 128+15, func(_ *child, sh, _ int) { kill(syscall.SIGTERM, sh) }),
		"kill -9 of the shell": stops("TERM", 128+9, func(_ *child, sh, _ int) { kill(syscall.SIGKILL, sh) }),
		"what does not end is killed after the grace": func(t *testing.T, b bed) {
			k := b.exec("--grace 200ms", `sh -c 'trap "" TERM; echo $$; `+forever+`'; echo next`)
			job := k.pid()
			k.signal(syscall.SIGTERM)
			k.ends(128+15, `^redlock: what the command had started goes on after the grace of 200ms, and is killed$`)
			if alive(job) {
				t.Error("the lock is free, and the job goes on")
			}
		},
		"what a script has started with & ignores SIGINT, and hears of the end before it is killed": func(t *testing.T, b bed) {
			k := b.exec("--grace 6s", `sh -c 'trap "echo tidied; exit" TERM; echo ready; `+forever+`' & wait`)
			k.expect("ready")
			k.signal(syscall.SIGINT)
			k.expect("tidied")
			k.ends(128 + 2)
		},
		"SIGHUP after SIGTERM, as systemd can: each comes once": func(t *testing.T, b bed) {
			k := b.exec("--grace 6s", `trap 'exit 5' TERM; trap : HUP
				sh -c 'trap "n=\$((n+1))" TERM; trap : HUP; echo ready; until [ $n ]; do sleep 0.05; done
					for i in 1 2 3 4 5 6 7 8; do sleep 0.5; done; echo "TERM $n"' & wait; wait`)
			k.expect("ready")
			k.signal(syscall.SIGTERM)
			time.Sleep(10 * time.Millisecond)
			k.signal(syscall.SIGHUP)
			k.expect("TERM 1")
			k.ends(5)
		},
	}.play(t)
}

func TestJob(t *testing.T) {
	scenes{
		"gets signals, and keeps the lock until it ends": func(t *testing.T, b bed) {
			k := b.exec("", `for s in INT HUP QUIT USR1 USR2 WINCH; do trap "echo $s" $s; done
				trap 'echo TERM; exit 42' TERM; echo ready; `+forever)
			k.expect("ready")
			names := strings.Fields("INT HUP QUIT USR1 USR2 WINCH TERM")
			for i, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
				syscall.SIGWINCH, syscall.SIGTERM} {
				eventually(t, "it has the lock", func() bool { return len(b.Keys("a")["a"]) == 3 })
				k.signal(s)
				k.expect(names[i])
			}
			k.ends(42)
			b.free()
		},
		"ends with what it has started": func(t *testing.T, b bed) {
			k := b.exec("", `sleep 1000 & echo $!; wait`)
			grandchild := k.pid()
			k.signal(syscall.SIGTERM)
			k.ends(128 + 15)
			gone(t, grandchild)
		},
		"that ends by itself may leave processes behind": func(t *testing.T, b bed) {
			k := b.exec("", `sleep 1000 & echo $!`)
			left := k.pid()
			k.ends(0)
			if time.Sleep(together); !alive(left) { // a guard would need a moment
				t.Fatal("it was killed")
			}
			kill(syscall.SIGKILL, left)
		},
		"is stopped with redlock, which renews nothing then": func(t *testing.T, b bed) {
			// Not a shell that starts commands: while one that has not yet begun is
			// stopped, the shell waits for it and is not itself stopped.
			k := b.exec("", "echo $$; exec sleep 1000")
			job := k.pid()
			k.signal(syscall.SIGTSTP)
			eventually(t, "both are stopped", func() bool { return is(k.Process.Pid, "T") && is(job, "T") })
			k.signal(syscall.SIGCONT)
			eventually(t, "both go on", func() bool { return !is(k.Process.Pid, "T") && !is(job, "T") })
			k.signal(syscall.SIGUSR1)
			k.ends(128 + int(syscall.SIGUSR1))
		},
	}.play(t)
}
