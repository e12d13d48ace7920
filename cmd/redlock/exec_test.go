//go:build unix

package main

import (
	"cmp"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestJobs(t *testing.T) { playAll(t, "testdata/unix", (*script).unix) }

var signalNames = map[string]syscall.Signal{"TERM": syscall.SIGTERM, "INT": syscall.SIGINT, "HUP": syscall.SIGHUP,
	"QUIT": syscall.SIGQUIT, "USR1": syscall.SIGUSR1, "USR2": syscall.SIGUSR2, "WINCH": syscall.SIGWINCH, "KILL": syscall.SIGKILL,
	"STOP": syscall.SIGSTOP, "TSTP": syscall.SIGTSTP, "CONT": syscall.SIGCONT}

// unix does the commands of a script that are about processes.
func (s *script) unix(words []string) (status int, stdout, stderr string) {
	switch verb, args := words[0], words[1:]; verb {
	case "start": // in a session of its own: no terminal that the tests may have counts
		cmd := exec.Command(args[0], args[1:]...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		s.begun(start(s.t, cmd))
	case "hear":
		for _, name := range args {
			s.vars[name] = s.hear()
			s.doom(s.number(s.vars[name]))
		}
		if len(args) == 0 {
			stdout = s.hear()
		}
	case "screen":
		stdout, stderr = s.last().news()
		stdout = when(len(args) == 0, stdout, strings.ReplaceAll(read(s.last().out), "\x1b", "^["))
	case "end":
		k := s.last()
		_ = k.Wait()
		k.copied.Wait()
		stdout, stderr = k.news()
		status = k.ProcessState.ExitCode()
		if ended := k.ProcessState.Sys().(syscall.WaitStatus); ended.Signaled() {
			status = signalStatus(ended.Signal())
		}
		s.kids = s.kids[:len(s.kids)-1]
	case "kill":
		for _, pid := range args[1:] {
			_ = syscall.Kill(s.number(pid), signalNames[args[0]])
		}
	case "ps":
		stdout = state(s.number(args[0]))
	case "sleep":
		d, err := time.ParseDuration(args[0])
		must(s.t, err)
		time.Sleep(d)
	case "proxies":
		s.proxies(args[0] == "open")
	default:
		s.t.Fatalf("no command %q", verb)
	}
	return status, stdout, stderr
}

func (s *script) begun(k *child) {
	s.kids, s.vars["pid"] = append(s.kids, k), fmt.Sprint(k.Process.Pid)
}
func (s *script) last() *child { return s.kids[len(s.kids)-1] }

func (s *script) number(word string) int {
	n, err := strconv.Atoi(word)
	must(s.t, err)
	return n
}

// doom has a process of a job killed should the script fail. Else it has ended, and its number may be another's.
func (s *script) doom(pid int) {
	s.t.Cleanup(func() {
		if s.t.Failed() {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
}

// hear waits for the next line.
func (s *script) hear() string {
	k := s.last()
	k.heard++
	eventually(s.t, "another line", func() bool { return strings.Count(k.text(), "\n") >= k.heard })
	return strings.Split(k.text(), "\n")[k.heard-1]
}

// news are the lines that were not heard yet, and the errors of redlock: shells differ in what they say of signals.
func (k *child) news() (stdout, stderr string) {
	for line := range strings.Lines(read(k.errs)) {
		stderr += when(strings.Contains(line, "redlock"), line, "")
	}
	return strings.SplitN(k.text(), "\n", k.heard+1)[k.heard], stderr
}

// state is that of a process. A zombie has ended: its parent may be gone, and init slow.
func state(pid int) string {
	stat := read(fmt.Sprintf("/proc/%d/stat", pid))
	if stat == "" {
		out, _ := exec.Command("ps", "-o", "stat=", "-p", strconv.Itoa(pid)).Output()
		stat = string(out)
	}
	if syscall.Kill(pid, 0) != nil {
		return "ended"
	}
	letter := fmt.Sprintf("%.1s", strings.TrimSpace(stat[strings.LastIndex(stat, ")")+1:])) // its name may hold anything
	return cmp.Or(map[string]string{"Z": "ended, a zombie", "T": "stopped"}[letter], "runs")
}

// proxies opens some before the nodes, or shuts them.
func (s *script) proxies(open bool) {
	if !open {
		for _, n := range s.before.Nodes() {
			n.Kill()
		}
		return
	}
	before, err := redlocktest.Before(s.URLs())
	must(s.t, err)
	s.t.Cleanup(before.Close)
	s.before, s.vars["proxies"] = before, strings.Join(before.URLs(), ",")
}

// TestExecInterrupted: a signal ends the wait for locks. Who waits for several
// names holds none of them.
func TestExecInterrupted(t *testing.T) {
	t.Parallel()
	s := newScript(t, (*script).unix)
	s.play("nodes 3 tapped", "")
	s.play("hold b web-3", "")
	rounds := make(chan bool, 1000)
	s.Node(0).Tap(func(c redlocktest.Command) redlocktest.Action {
		if op, _, ok := node.Recognise(c.Args()); ok && (op == node.AcquireAll || op == node.Poll) && c.Point == redlocktest.BeforeReply {
			rounds <- len(s.Keys("a")) > 0
		}
		return redlocktest.Action{}
	})
	for _, name := range []string{"TERM", "INT", "HUP"} {
		s.play("start $exec --name b :: echo ran", "")
		eventually(t, "it asks for both at once, and then stands in their queues", func() bool { return len(rounds) >= 3 })
		s.play("kill USR1 $pid", "") // there is no command yet that it could be for
		time.Sleep(signalSpread)     // or the one with the smaller number comes first
		s.play("kill "+name+" $pid", "")
		s.play("end", fmt.Sprint("exit ", 128+int(signalNames[name])))
		for len(rounds) > 0 {
			if <-rounds || len(s.Keys("a")) > 0 {
				t.Errorf("%v: it has a without b", name)
			}
		}
	}
}

// TestTake: several names are lost when one is, and last as long as the one that was renewed longest ago.
func TestTake(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{false, true} {
		s, c := newScript(t, nil), execCmd{Name: []string{"a", "b", "c"}, Shared: shared}
		s.play("nodes 3", "")
		held, err := c.take(t.Context(), s.library())
		must(t, err)
		wantAll(t, held.environment()[0], `=a\nb\nc\z`)
		must(t, cmp.Or(held.each[0].Extend(t.Context()), held.each[2].Extend(t.Context()), held.lost()))
		wantAll(t, held.next().Name(), `^b$`)
		must(t, held.each[1].Unlock(t.Context()))
		if held.lost() == nil {
			t.Error("one of three is over, and the three are not")
		}
	}
	if got := (app{stderr: io.Discard}).notHeld(&execCmd{Name: []string{"a"}}, nil, redlock.ErrLost); got != exitNoQuorum {
		t.Errorf("lost before the command ran: exit status %d", got)
	}
}
