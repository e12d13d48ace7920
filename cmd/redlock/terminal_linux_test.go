package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"unsafe"

	"github.com/quorumlock/redlock/redlocktest"
)

// tty is a terminal of 80 columns with a command in its foreground.
type tty struct {
	cmd  *exec.Cmd
	keys *os.File // what is written here is typed
	done chan struct{}

	mu     sync.Mutex
	screen bytes.Buffer
}

// inTerminal runs the command in a terminal of its own.
func inTerminal(t *testing.T, cmd *exec.Cmd, env []string) *tty {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		missing(t, "terminal", "no terminals here: "+err.Error())
	}
	t.Cleanup(func() { _ = master.Close() })
	var unlocked, n int32
	control(t, master, syscall.TIOCSPTLCK, unsafe.Pointer(&unlocked))
	control(t, master, syscall.TIOCGPTN, unsafe.Pointer(&n))
	control(t, master, syscall.TIOCSWINSZ, unsafe.Pointer(&[4]uint16{24, 80}))
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer slave.Close()
	y := &tty{cmd: cmd, keys: master, done: make(chan struct{})}
	y.cmd.Stdin, y.cmd.Stdout, y.cmd.Stderr = slave, slave, slave
	y.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	started(t, y.cmd, append(env, "TERM=xterm", "CI=", "NO_COLOR=")...)
	go func() {
		defer close(y.done)
		page := make([]byte, 4096)
		for {
			n, err := master.Read(page)
			y.mu.Lock()
			y.screen.Write(page[:n])
			y.mu.Unlock()
			if err != nil { // the last who had it open has ended
				return
			}
		}
	}()
	return y
}

func control(t *testing.T, f *os.File, request uintptr, arg unsafe.Pointer) {
	t.Helper()
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), request, uintptr(arg)); errno != 0 {
		t.Fatal(errno)
	}
}

var escapes = regexp.MustCompile("\x1b\\[[0-9;?]*[a-zA-Z]|\r")

// text is what has been written so far.
func (y *tty) text() string {
	y.mu.Lock()
	defer y.mu.Unlock()
	return escapes.ReplaceAllString(y.screen.String(), "")
}

func (y *tty) types(t *testing.T, keys string) {
	t.Helper()
	if _, err := y.keys.WriteString(keys); err != nil {
		t.Fatal(err)
	}
}

func (y *tty) awaits(t *testing.T, text string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("the screen:\n%s", y.text())
		}
	}()
	eventually(t, fmt.Sprintf("%q on the screen", text), func() bool { return strings.Contains(y.text(), text) })
}

// ends returns what was written in all.
func (y *tty) ends(t *testing.T, want int) string {
	t.Helper()
	_ = y.cmd.Wait()
	<-y.done
	if got := y.cmd.ProcessState.ExitCode(); got != want {
		t.Errorf("exit status %d, want %d:\n%s", got, want, y.text())
	}
	return y.text()
}

// TestExecInTerminal: under a shell with job control Ctrl-C reaches the command,
// once, the command can read what is typed, and Ctrl-Z and fg work.
func TestExecInTerminal(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	script := filepath.Join(t.TempDir(), "script")
	writeFile(t, script, `
		trap 'n=$((n+1)); echo "INT $n"' INT
		echo ready.
		until [ "$x" = end ]; do read x && echo "read $x."; done # a trap ends a read
		exit 9`, 0o644)
	shell := exec.Command("sh", "-mc", strings.Join(append([]string{binary}, execArgs("--name", "a", "--", "sh", script)...), " ")+
		`; echo "stopped $?."; fg; echo "status $?."`)
	y := inTerminal(t, shell, environ(fleet))
	y.awaits(t, "ready.")
	y.types(t, "hello\n")
	y.awaits(t, "read hello.")
	y.types(t, "\x03")
	y.awaits(t, "INT 1")
	y.types(t, "\x1a")
	y.awaits(t, "stopped ")
	y.types(t, "end\n")
	y.awaits(t, "read end.")
	text := y.ends(t, 0)
	wantAll(t, text, fmt.Sprintf(`stopped %d\.$`, 128+syscall.SIGTSTP), `^status 9\.$`)
	if strings.Contains(text, "INT 2") {
		t.Errorf("Ctrl-C came twice:\n%s", text)
	}
	if left := fleet.Keys("a"); len(left) > 0 {
		t.Errorf("left on the nodes: %v", left)
	}
}

// TestExecStopsInTerminal: the command shares our process group there, and what it has
// started is told from others all the same.
func TestExecStopsInTerminal(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	for _, c := range []struct {
		stop  func(*tty)
		heard string
		ends  syscall.Signal
	}{
		{func(y *tty) { y.types(t, "\x03") }, "INT 1, is held", syscall.SIGINT},
		{func(y *tty) { _ = y.cmd.Process.Signal(syscall.SIGTERM) }, "TERM 1, is held", syscall.SIGTERM},
	} {
		y := inTerminal(t, exec.Command(binary, execArgs("--name", "a", "--grace", "15s", "--", "sh", "-c", tidying(t))...), environ(fleet))
		eventually(t, "it runs", func() bool { return strings.Count(y.text(), "\n") == 2 })
		c.stop(y)
		wantAll(t, y.ends(t, 128+int(c.ends)), c.heard)
	}
	// The group of the command is another, as that of an interactive shell.
	y := inTerminal(t, exec.Command(binary, execArgs("--name", "a", "--", "setsid", "sh", "-c", `trap 'echo TERM; exit 3' TERM; echo ready; while :; do sleep 0.05; done`)...), environ(fleet))
	y.awaits(t, "ready")
	_ = syscall.Kill(-y.cmd.Process.Pid, syscall.SIGTERM)
	y.awaits(t, "TERM")
	y.ends(t, 3)
	y = inTerminal(t, exec.Command(binary, execArgs("--name", "a", "--", "sh", "-c", `trap '' HUP; sh -c 'echo $$.; while :; do sleep 0.05; done'; echo next`)...), environ(fleet))
	y.awaits(t, ".\n")
	pid, err := strconv.Atoi(strings.TrimSuffix(y.text(), ".\n"))
	if err != nil {
		t.Fatal(err)
	}
	_ = y.cmd.Process.Kill()
	gone(t, "the job of who was killed", pid)
}

// TestExecAsksInBackground: the terminal stops who reads from it there. That is told, and
// a signal ends it.
func TestExecAsksInBackground(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	for _, s := range []string{"TERM", "INT"} {
		shell := exec.Command("sh", "-mc", strings.Join(append([]string{binary}, execArgs("--name", "a", "--", "sh", "-c", "'read x </dev/tty; echo next'")...), " ")+
			` & read go; kill -`+s+` $!; wait $!; echo "status $?."`)
		y := inTerminal(t, shell, environ(fleet))
		y.awaits(t, "redlock: the command is stopped, since it asks for the terminal in the background; it keeps the lock until kill ")
		y.types(t, "go\n")
		y.awaits(t, fmt.Sprintf("status %d.", 128+map[string]syscall.Signal{"TERM": syscall.SIGTERM, "INT": syscall.SIGINT}[s]))
		y.ends(t, 0)
	}
}

// TestExecSaysWhatItWaitsFor: who holds the lock and for how long, or what is wrong
// with the nodes; but not who wants to hear nothing.
func TestExecSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	k := holdsEverywhere(t, fleet, "a", "web-3 pid 4711")
	quiet := inTerminal(t, exec.Command(binary, execArgs("--name", "a", "--quiet", "--", "echo", "ran")...), environ(fleet))
	y := inTerminal(t, exec.Command(binary, execArgs("--name", "a", "--", "echo", "ran")...), environ(fleet))
	y.awaits(t, "\n")
	if err := k.Unlock(t.Context()); err != nil {
		t.Fatal(err)
	}
	if text := y.ends(t, 0); !regexp.MustCompile(`^redlock: waiting for "a": held by web-3 pid 4711 for \d+ s\nran\n$`).MatchString(text) {
		t.Errorf("the screen: %q", text)
	}
	if text := quiet.ends(t, 0); text != "ran\n" {
		t.Errorf("the screen with --quiet: %q", text)
	}
	fleet.Node(0).Kill()
	fleet.Node(1).Kill()
	y = inTerminal(t, exec.Command(binary, execArgs("--name", "a", "--", "echo", "ran")...), environ(fleet))
	y.awaits(t, `redlock: waiting for "a": no quorum: 2 of 3 nodes did not vote`)
	y.types(t, "\x03")
	y.ends(t, 128+int(syscall.SIGINT))
}

// TestExecMinHoldLost: the command has done its work under the lock, whatever becomes
// of it later.
func TestExecMinHoldLost(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, patientTTL)
	y := inTerminal(t, exec.Command(binary, "exec", "--ttl", patientTTL.String(), "--node-timeout", "1s", "--name", "a", "--name", "b", "--min-hold", "1h",
		"--", "sh", "-c", "exit 7"), environ(fleet))
	y.awaits(t, `redlock: keeping "a", "b" for another 59 min`)
	operate(t, fleet, exitOK, "unlock", "b", "--force")
	wantAll(t, y.ends(t, 7), `^redlock: "a", "b": lock lost: node .*: its key was deleted.*; the command had ended with status 7, and others may run before the time of --min-hold is over$`)
}

// TestUnlockAsks: nothing but the name is a yes.
func TestUnlockAsks(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	holdsEverywhere(t, fleet, "deploy", "web-3")
	for _, c := range []struct {
		answer string
		status int
		left   int
	}{{"yes\n", exitBroken, 1}, {"\x04", exitBroken, 1}, {"deploy\n", exitOK, 0}} {
		y := inTerminal(t, exec.Command(binary, "unlock", "deploy", "--node-timeout", "3s"), environ(fleet))
		y.awaits(t, "type its name: ")
		y.types(t, c.answer)
		wantAll(t, y.ends(t, c.status), `^  deploy  is held by web-3`, `If its holder lives`)
		if left := fleet.Keys("deploy"); len(left) != c.left {
			t.Errorf("after %q: %v", c.answer, left)
		}
	}
}

// TestTables: in a terminal there are tables, and they fit in.
func TestTables(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 5)
	voting(t, fleet, slowTTL)
	holdsEverywhere(t, fleet, "deploy", "web-3.example.com pid 4711")
	fleet.Node(2).Kill()
	for _, c := range []struct {
		args   []string
		status int
		want   string
	}{
		{[]string{"doctor"}, exitBroken, `^     NODE `},
		{[]string{"inspect", "deploy"}, exitOK, `^     NODE `},
	} {
		y := inTerminal(t, exec.Command(binary, append(c.args, "--node-timeout", "3s")...), environ(fleet))
		text := y.ends(t, c.status)
		wantAll(t, text, c.want)
		for _, line := range strings.Split(text, "\n") {
			if n := len([]rune(line)); n > 80 {
				t.Errorf("%d columns: %q", n, line)
			}
		}
		if !strings.Contains(y.screen.String(), "\x1b[") {
			t.Errorf("%v: no colours:\n%s", c.args, text)
		}
	}
}

// TestBenchProgress: each row is told before it is measured, in the place of the last,
// and those that there are when it is interrupted are shown.
func TestBenchProgress(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	y := inTerminal(t, exec.Command(binary, "bench", "--each", "200ms", "--ttl", slowTTL.String(), "--node-timeout", "3s"), environ(fleet))
	y.awaits(t, "3 of 8")
	y.types(t, "\x03")
	wantAll(t, y.ends(t, exitNothing), `^1 of 8: the first node alone, 1 at once …2 of 8: `, `PER SECOND`, `^  a name each, 1 at once +[1-9]`, `^redlock: interrupted$`)
}

// TestCompletion is that of bash, as somebody types; for what other shells get see
// TestCompletionScripts.
func TestCompletion(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	bash := exec.Command("bash", "--norc", "--noprofile", "-i")
	bash.Dir = t.TempDir()
	writeFile(t, filepath.Join(bash.Dir, "a-file"), "", 0o600)
	y := inTerminal(t, bash, []string{"PS1=> "})
	y.types(t, "source <("+binary+" completion bash); echo so''urced\n")
	y.awaits(t, "sourced")
	for _, c := range []struct{ typed, completed string }{
		{"redlock insp\t", "redlock inspect "},
		{"redlock exec --name a --min\t", "--name a --min-hold "},
		{"redlock chaos rep\t--ti\t", "chaos replay --times "},
		{"redlock completion f\t", "completion fish "},
		{"redlock exec --name doctor -- basenam\t", "-- basename "},
		{"redlock exec -- cat a-\t", "cat a-file "},
	} {
		y.types(t, c.typed)
		y.awaits(t, c.completed)
		y.types(t, "\x15") // and leave nothing
	}
	y.types(t, "exit 0\n")
	y.ends(t, 0)
}
