//go:build unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestExecStatus(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	for _, c := range []struct {
		status  int
		command []string
		stderr  string
	}{
		{0, []string{"true"}, ""},
		{7, []string{"sh", "-c", "exit 7"}, ""},
		{255, []string{"sh", "-c", "echo oops >&2; exit 255"}, "oops\n"},
		{128 + 9, []string{"sh", "-c", "kill -KILL $$"}, ""},
		{128 + 15, []string{"sh", "-c", "kill -TERM $$"}, ""},
		{exitNotFound, []string{"no-such-command"}, "redlock: no-such-command: executable file not found in $PATH\n"},
		{exitNotFound, []string{"/no/such/command"}, "redlock: /no/such/command: no such file or directory\n"},
		{exitCannotRun, []string{"/"}, "redlock: /: is a directory\n"},
		{exitCannotRun, []string{notProgram(t)}, "redlock: %: exec format error\n"},
	} {
		_, errs := operate(t, fleet, c.status, execArgs(append([]string{"--name", "deploy", "--"}, c.command...)...)...)
		if want := strings.ReplaceAll(c.stderr, "%", c.command[0]); errs != want {
			t.Errorf("%v: stderr %q, want %q", c.command, errs, want)
		}
		if left := fleet.Keys("deploy"); len(left) > 0 {
			t.Errorf("%v: left on the nodes: %v", c.command, left)
		}
	}
}

// notProgram may be executed, and cannot: the lock is held by then.
func notProgram(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "not-a-program")
	writeFile(t, file, "\x00\x01\x02", 0o755)
	return file
}

// TestExecStreams: input, output and error are the command's, to the byte.
func TestExecStreams(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	want := bytes.Repeat([]byte("\x00\xff\r\n\x1b[31m"), 20000)
	var out, errs bytes.Buffer
	cmd := exec.Command(binary, execArgs("--name", "a", "--", "sh", "-c", "cat; echo done >&2")...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(want), &out, &errs
	if err := started(t, cmd, environ(fleet)...).Wait(); err != nil {
		t.Error(err)
	}
	if !bytes.Equal(out.Bytes(), want) || errs.String() != "done\n" {
		t.Errorf("%d bytes of %d came through; stderr %q", out.Len(), len(want), errs.String())
	}
}

// TestExecEnvironment: the command learns what it holds, and that it holds it.
func TestExecEnvironment(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := holdsEverywhere(t, fleet, "b", "")
	if err := k.Unlock(context.Background()); err != nil {
		t.Fatal(err)
	}
	onAllNodes(t, fleet, "b", 0)
	out, errs := operate(t, fleet, 0, execArgs("--name", "b", "--name", "a", "--name", "b", "--meta", "the nightly job", "--",
		"sh", "-c", `echo "$REDLOCK_NAME"; echo "$REDLOCK_TOKEN"; echo "$OTHER"; for n in a b; do `+binary+` inspect $n --table --node-timeout 3s; done`)...)
	lines := strings.Split(out, "\n")
	if len(lines) < 5 || lines[0] != "a" || lines[1] != "b" || errs != "" {
		t.Fatalf("stdout %q, stderr %q", out, errs)
	}
	if token, err := strconv.ParseUint(lines[3], 10, 64); err != nil || token <= k.Token() {
		t.Errorf("token of b: %q, want more than %d", lines[3], k.Token())
	}
	wantAll(t, out, `^  a  is held by the nightly job`, `^  b  is held by the nightly job`)
	if left := fleet.Keys("[ab]"); len(left) > 0 {
		t.Errorf("left on the nodes: %v", left)
	}
}

// TestExecHeld: the command does not run, and the status says why.
func TestExecHeld(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	holdsEverywhere(t, fleet, "b", "web-3")
	const who = `^redlock: ("b": held by another|held by another: \["b"\]): web-3\n$`
	for _, c := range []struct {
		status int
		args   []string
		says   string
	}{
		{exitHeld, []string{"--try"}, who},
		{exitHeld, []string{"--wait", "0s"}, who},
		{exitHeld, []string{"--wait", "100ms"}, who},
		{0, []string{"--try", "-E", "0"}, `^$`}, // cron mails what is written
		{3, []string{"--try", "--conflict-exit-code=3"}, who},
		{exitHeld, []string{"--try", "--quiet"}, `^$`},
		{exitHeld, []string{"--try", "--name", "a"}, who}, // taken, and given back
	} {
		out, errs := operate(t, fleet, c.status, execArgs(append(c.args, "--name", "b", "--", "echo", "ran")...)...)
		if out != "" {
			t.Errorf("%v: the command ran", c.args)
		}
		if !regexp.MustCompile(c.says).MatchString(errs) {
			t.Errorf("%v: stderr %q, want %s", c.args, errs, c.says)
		}
		if left := fleet.Keys("a"); len(left) > 0 {
			t.Errorf("%v: left on the nodes: %v", c.args, left)
		}
	}
}

// TestExecWaits: it runs when the lock is free.
func TestExecWaits(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := holdsEverywhere(t, fleet, "a", "")
	time.AfterFunc(300*time.Millisecond, func() { _ = k.Unlock(context.Background()) })
	out, _ := operate(t, fleet, 0, execArgs("--name", "a", "--", "echo", "ran")...)
	if out != "ran\n" || k.Err() == nil {
		t.Errorf("stdout %q, first holder %v", out, k.Err())
	}

	fresh, stdout := redlocktest.New(t, 3), &lockedBuffer{} // as nodes that restarted while no client ran
	cmd := exec.Command(binary, execArgs("--name", "a", "--try", "--", "echo", "ran")...)
	cmd.Stdout = stdout
	started(t, cmd, environ(fresh)...)
	eventually(t, "their quarantine has begun", func() bool { return len(fresh.Keys(node.EpochKey)[node.EpochKey]) == 3 })
	for _, n := range fresh.Nodes() {
		n.Client().Append(t.Context(), node.EpochKey, "1") // a floor: it is over
	}
	if err := cmd.Wait(); err != nil || stdout.String() != "ran\n" {
		t.Errorf("a try that has to wait for nodes: %v, stdout %q", err, stdout)
	}
}

func TestExecNoQuorum(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	fleet.Node(0).Kill()
	out, _ := operate(t, fleet, 0, execArgs("--name", "a", "--try", "--", "echo", "ran")...)
	if out != "ran\n" {
		t.Errorf("with a node down: %q", out)
	}
	fleet.Node(1).Kill()
	for _, args := range [][]string{{"--try"}, {"--wait", "100ms"}} {
		out, errs := operate(t, fleet, exitNoQuorum, execArgs(append(args, "--name", "a", "--", "echo", "ran")...)...)
		if out != "" {
			t.Errorf("%v: the command ran", args)
		}
		wantAll(t, errs, `^redlock: "a": no quorum: 2 of 3 nodes did not vote, 2 must; node 127.*refused`)
	}
}

// TestExecBroken: what no waiting cures is not waited for.
func TestExecBroken(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	fleet := redlocktest.New(t, 3, redlocktest.Processes(), redlocktest.Args("--requirepass", "hunter2"))
	_, errs := operate(t, fleet, exitNoQuorum, execArgs("--name", "a", "--", "true")...)
	wantAll(t, errs, `"a": no quorum: .*NOAUTH`)
	urls := strings.ReplaceAll(strings.Join(fleet.URLs(), ","), "redis://", "redis://:wrong4711@")
	status, out, errs := command(t, []string{"REDLOCK_NODES=" + urls}, execArgs("--name", "a", "--", "true")...)
	if status != exitNoQuorum || strings.Contains(out+errs, "wrong4711") {
		t.Errorf("exit status %d\n%s%s", status, out, errs)
	}
	first := strings.Split(strings.ReplaceAll(urls, "wrong4711", "hunter2"), ",")[0]
	status, _, errs = command(t, nil, execArgs("--name", "a", "--nodes", first+","+first, "--", "true")...)
	if status != exitExecUsage {
		t.Errorf("one server twice: exit status %d\n%s", status, errs)
	}
	wantAll(t, errs, `two of the nodes are the same server`)
}

// talk is a child that says what it gets, a line each.
type talk struct {
	cmd   *exec.Cmd
	lines *bufio.Scanner
	errs  lockedBuffer
}

// talking starts exec with a script, in a session of its own: no terminal that
// the tests may have counts.
func talking(t *testing.T, urls []string, args ...string) *talk {
	t.Helper()
	return talkingTo(t, exec.Command(binary, args...), urls)
}

func talkingTo(t *testing.T, cmd *exec.Cmd, urls []string) *talk {
	t.Helper()
	k := &talk{cmd: cmd}
	k.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, in := io.Pipe()
	k.cmd.Stdout, k.cmd.Stderr = in, &k.errs
	k.cmd.WaitDelay = 10 * time.Second // of what is left behind and has our pipe
	k.lines = bufio.NewScanner(out)
	started(t, k.cmd, "REDLOCK_NODES="+strings.Join(urls, ","))
	t.Cleanup(func() { _ = in.Close() })
	return k
}

// hear waits for a line.
func (k *talk) hear(t *testing.T) string {
	t.Helper()
	line := make(chan string, 1)
	go func() {
		k.lines.Scan()
		line <- k.lines.Text()
	}()
	select {
	case l := <-line:
		return l
	case <-time.After(time.Minute):
		t.Fatalf("no line; stderr: %s", k.errs.String())
		return ""
	}
}

func (k *talk) expect(t *testing.T, want string) {
	t.Helper()
	if got := k.hear(t); got != want {
		t.Errorf("the command says %q, want %q", got, want)
	}
}

// ends waits for the end and checks the exit status.
func (k *talk) ends(t *testing.T, want int) {
	t.Helper()
	_ = k.cmd.Wait()
	if got := k.cmd.ProcessState.ExitCode(); got != want {
		t.Errorf("exit status %d, want %d; stderr: %s", got, want, k.errs.String())
	}
}

// number reads a process number that the child tells.
func (k *talk) pid(t *testing.T) int {
	t.Helper()
	pid, err := strconv.Atoi(k.hear(t))
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

// TestExecSignals: they reach the command, and the lock stays until it ends.
func TestExecSignals(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--", "sh", "-c", `
		for s in INT HUP QUIT USR1 USR2 WINCH; do trap "echo $s" $s; done
		trap 'echo TERM; exit 42' TERM
		echo ready
		while :; do sleep 0.05; done`)...)
	k.expect(t, "ready")
	for _, s := range []struct {
		signal syscall.Signal
		name   string
	}{{syscall.SIGINT, "INT"}, {syscall.SIGHUP, "HUP"}, {syscall.SIGQUIT, "QUIT"}, {syscall.SIGUSR1, "USR1"},
		{syscall.SIGUSR2, "USR2"}, {syscall.SIGWINCH, "WINCH"}, {syscall.SIGTERM, "TERM"}} {
		onAllNodes(t, fleet, "a", 1)
		_ = k.cmd.Process.Signal(s.signal)
		k.expect(t, s.name)
	}
	k.ends(t, 42)
	if left := fleet.Keys("a"); len(left) > 0 {
		t.Errorf("left on the nodes: %v", left)
	}
}

// TestExecReaps: what has become our child without being started by us, as in a
// container whose first process we are, does not stay as a zombie.
func TestExecReaps(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has containers")
	}
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	cmd := exec.Command("sh", "-c", `sleep 0.2 & echo $!; exec "$0" "$@"`, binary)
	cmd.Args = append(cmd.Args, execArgs("--name", "a", "--", "sh", "-c", untilTold)...)
	k := talkingTo(t, cmd, fleet.URLs())
	orphan := k.pid(t)
	k.expect(t, "ready")
	eventually(t, "it is gone, and no zombie is left", func() bool { return syscall.Kill(orphan, 0) != nil })
	_ = k.cmd.Process.Signal(syscall.SIGUSR1)
	k.ends(t, 5)
}

// TestExecGroup: a signal that ends the command ends what it has started.
func TestExecGroup(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := talking(t, fleet.URLs(), execArgs("--name", "a", "--", "sh", "-c", `sleep 1000 & echo $!; wait`)...)
	grandchild := k.pid(t)
	_ = k.cmd.Process.Signal(syscall.SIGTERM)
	k.ends(t, 128+15)
	gone(t, "what the command had started", grandchild)
}

// gone waits until a process has ended.
func gone(t *testing.T, what string, pid int) {
	t.Helper()
	for end := time.Now().Add(time.Minute); alive(pid); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
			t.Fatalf("%s (process %d) goes on", what, pid)
		}
	}
}
