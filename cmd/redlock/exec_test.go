//go:build unix

package main

import (
	"cmp"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// TestJobs runs the command-line sessions that need Unix processes and signals, and compares their output.
func TestJobs(t *testing.T) { runScripts(t, "testdata/unix", (*script).executeUnixCommand) }

var signalNames = map[string]syscall.Signal{"TERM": syscall.SIGTERM, "INT": syscall.SIGINT, "HUP": syscall.SIGHUP,
	"QUIT": syscall.SIGQUIT, "USR1": syscall.SIGUSR1, "USR2": syscall.SIGUSR2, "WINCH": syscall.SIGWINCH, "KILL": syscall.SIGKILL,
	"STOP": syscall.SIGSTOP, "TSTP": syscall.SIGTSTP, "CONT": syscall.SIGCONT}

// executeUnixCommand runs the commands of the script language that start and signal processes.
func (s *script) executeUnixCommand(words []string) (status int, stdout, stderr string) {
	switch verb, args := words[0], words[1:]; verb {
	case "start": // The child gets a new session, so that it has no terminal even if the tests have one.
		cmd := exec.Command(args[0], args[1:]...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		s.addChild(mustStart(s.t, cmd))
	case "readline":
		for _, name := range args {
			s.vars[name] = s.waitForLine()
			s.killOnFailure(s.mustParseInt(s.vars[name]))
		}
		if len(args) == 0 {
			stdout = s.waitForLine()
		}
	case "screen":
		stdout, stderr = s.currentChild().unreadOutput()
		if len(args) > 0 {
			stdout = strings.ReplaceAll(clitest.ReadFile(s.currentChild().stdoutFile), "\x1b", "^[")
		}
	case "end":
		process := s.currentChild()
		_ = process.Wait()
		process.screenCopied.Wait()
		stdout, stderr = process.unreadOutput()
		status = process.ProcessState.ExitCode()
		if ended := process.ProcessState.Sys().(syscall.WaitStatus); ended.Signaled() {
			status = signals.ExitStatus(ended.Signal())
		}
		s.children = s.children[:len(s.children)-1]
	case "kill":
		for _, pid := range args[1:] {
			_ = syscall.Kill(s.mustParseInt(pid), signalNames[args[0]])
		}
	case "ps":
		stdout = processState(s.mustParseInt(args[0]))
	case "sleep":
		time.Sleep(s.mustParseDuration(args[0]))
	case "proxies":
		s.setProxiesOpen(args[0] == "open")
	default:
		s.t.Fatalf("unknown command %q", verb)
	}
	return status, stdout, stderr
}

// addChild makes a new background process the one that commands refer to.
func (s *script) addChild(process *child) {
	s.children = append(s.children, process)
	s.vars["pid"] = fmt.Sprint(process.Process.Pid)
}

func (s *script) currentChild() *child { return s.children[len(s.children)-1] }

func (s *script) mustParseInt(word string) int {
	n, err := strconv.Atoi(word)
	require.NoError(s.t, err)
	return n
}

// killOnFailure kills a process of a job if the test fails. After a success the process has ended, and its
// ID may have been reused.
func (s *script) killOnFailure(pid int) {
	s.t.Cleanup(func() {
		if s.t.Failed() {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
}

// waitForLine waits for the next line of output of the current background process, and returns it.
func (s *script) waitForLine() string {
	process := s.currentChild()
	process.linesConsumed++
	require.Eventually(s.t, clitest.HangTimeout, "the process prints another line", func() bool {
		return strings.Count(process.plainStdout(), "\n") >= process.linesConsumed
	})
	return strings.Split(process.plainStdout(), "\n")[process.linesConsumed-1]
}

// unreadOutput returns the output that waitForLine has not returned. Of standard error it returns only the lines
// of redlock, because shells differ in what they print about signals.
func (process *child) unreadOutput() (stdout, stderr string) {
	for line := range strings.Lines(clitest.ReadFile(process.stderrFile)) {
		if strings.Contains(line, "redlock") {
			stderr += line
		}
	}
	return strings.SplitN(process.plainStdout(), "\n", process.linesConsumed+1)[process.linesConsumed], stderr
}

// processState describes whether a process runs. A zombie counts as ended, because init may be slow to reap it.
func processState(pid int) string {
	stat := clitest.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if stat == "" {
		out, _ := exec.Command("ps", "-o", "stat=", "-p", strconv.Itoa(pid)).Output()
		stat = string(out)
	}
	if syscall.Kill(pid, 0) != nil {
		return "ended"
	}
	letter := fmt.Sprintf("%.1s", strings.TrimSpace(stat[strings.LastIndex(stat, ")")+1:])) // The name may contain ")".
	return cmp.Or(map[string]string{"Z": "ended, a zombie", "T": "stopped"}[letter], "runs")
}

// setProxiesOpen starts or kills the proxies in front of the nodes.
func (s *script) setProxiesOpen(open bool) {
	if !open {
		for _, n := range s.proxyFleet.Nodes() {
			n.Kill()
		}
		return
	}
	before, err := redlocktest.Before(s.URLs())
	require.NoError(s.t, err)
	s.t.Cleanup(before.Close)
	s.proxyFleet, s.vars["proxies"] = before, strings.Join(before.URLs(), ",")
}

// Exec waits for the locks a and b while another client holds b. It must not hold a in the meantime, and a terminating
// signal must end the wait with status 128 plus the signal number.
func TestExecInterrupted(t *testing.T) {
	t.Parallel()
	s := newScript(t, (*script).executeUnixCommand)
	s.run("nodes 3 tapped")
	s.run("hold b web-3")
	// The channel receives one value for each acquire or poll request: whether any node has lock a at that time.
	heldAtRequest := make(chan bool, 1000)
	s.Node(0).Tap(func(c redlocktest.Command) redlocktest.Action {
		if op, _, ok := wire.ValuesInCommand(c.Args()); ok && (op == protocol.OpAcquireAll || op == protocol.OpPoll) && c.Point == redlocktest.BeforeReply {
			heldAtRequest <- len(s.waitForKeys("a")) > 0
		}
		return redlocktest.Action{}
	})
	for _, name := range []string{"TERM", "INT", "HUP"} {
		s.run("start $exec --name b :: echo ran")
		require.Eventually(t, clitest.HangTimeout, "exec has requested both locks and is polling their queues", func() bool {
			return len(heldAtRequest) >= 3
		})
		s.run("kill USR1 $pid") // SIGUSR1 is dropped, because no command runs yet.
		// Without a pause, the signal with the smaller number could be delivered first.
		time.Sleep(100 * time.Millisecond)
		s.run("kill " + name + " $pid")
		s.requireOutput("end", fmt.Sprint("exit ", 128+int(signalNames[name])))
		for len(heldAtRequest) > 0 {
			if <-heldAtRequest || len(s.waitForKeys("a")) > 0 {
				t.Errorf("%v: exec holds lock a while waiting for b", name)
			}
		}
	}
}
