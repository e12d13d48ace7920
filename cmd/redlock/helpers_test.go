package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var (
	// binary is this test, which is the command for whoever starts it again: another
	// program would have to be linked first, which takes longer than most tests.
	binary   string
	separate bool // has it linked all the same
)

const (
	asCommand = "REDLOCK_TEST_COMMAND"

	// Locks are not lost on a busy machine, and nodes have plenty of time to answer.
	slowTTL     = 30 * time.Second
	slowTimeout = 3 * time.Second
)

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		main()
	}
	var err error
	if binary, err = os.Executable(); err == nil && separate {
		binary = filepath.Join(os.TempDir(), fmt.Sprintf("redlock-%d.exe", os.Getpid()))
		defer os.Remove(binary)
		err = exec.Command("go", "build", "-o", binary, ".").Run()
	}
	if err == nil {
		os.Stdin, err = os.Open(os.DevNull) // nobody is there to be asked
	}
	if err != nil {
		panic(err)
	}
	_ = os.Setenv(asCommand, "1")
	_ = os.Unsetenv("REDLOCK_NODES")
	// A command inherits what is ignored here (by nohup, or in the background of
	// a script). What is caught is back to normal in it.
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	redis.SetLogger(quiet{})
	flag.Parse()
	if side := flag.Lookup("test.parallel"); side.Value.String() == side.DefValue { // most tests wait
		_ = side.Value.Set(strconv.Itoa(3 * runtime.GOMAXPROCS(0)))
	}
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// missing skips a test for want of something that REDLOCK_TEST_REQUIRE may ask for.
func missing(t *testing.T, name, why string) {
	t.Helper()
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), name) {
		t.Fatal(why + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(why)
}

func wantAll(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, p := range patterns {
		if !regexp.MustCompile(`(?m)` + p).MatchString(text) {
			t.Errorf("nothing matches %q in:\n%s", p, text)
		}
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within a minute: %s", what)
		}
	}
}

// inside runs the command in this process, where no signal, terminal or variable
// matters: that takes a tenth of the time.
func inside(args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	status = app{stdout: &out, stderr: &errs}.main(args)
	return status, out.String(), errs.String()
}

// bed is the nodes of a test.
type bed struct {
	*redlocktest.Fleet
	t *testing.T
}

// voting is three nodes that vote.
func voting(t *testing.T, opts ...redlocktest.Option) bed {
	b := bed{redlocktest.New(t, 3, opts...), t}
	b.vote(slowTTL)
	return b
}

// vote lets new nodes vote, and leaves no client who would notice a restart.
func (b bed) vote(maxTTL time.Duration) {
	l := b.library(redlock.WithTTL(maxTTL))
	must(b.t, l.Bootstrap(b.t.Context()))
	must(b.t, l.Close())
}

// list is the value of --nodes.
func (b bed) list() string { return strings.Join(b.URLs(), ",") }

// library is a Locker beside the command.
func (b bed) library(opts ...redlock.Option) *redlock.Locker {
	l, err := redlock.Open(b.URLs(), append([]redlock.Option{redlock.WithTTL(slowTTL), redlock.WithNodeTimeout(slowTimeout)}, opts...)...)
	must(b.t, err)
	b.t.Cleanup(func() { _ = l.Close() })
	return l
}

// hold takes a lock that somebody else is to find.
func (b bed) hold(name, meta string) *redlock.Lock {
	return b.everywhere(b.library().Lock(b.t.Context(), name, redlock.Meta(meta), redlock.Wait(slowTTL)))
}

// everywhere waits until a lock is on the nodes beyond the majority too.
func (b bed) everywhere(k *redlock.Lock, err error) *redlock.Lock {
	must(b.t, err)
	for _, n := range b.Nodes() {
		eventually(b.t, n.Addr()+" has "+k.Name(), func() bool {
			return !n.Running() || len(n.Client().Keys(b.t.Context(), k.Name()+"*").Val()) == len(b.Keys(k.Name()+"*"))
		})
	}
	return k
}

// child is a process that a test talks to. It writes to files, so that its end is not
// that of a pipe which it has handed on.
type child struct {
	*exec.Cmd
	t         *testing.T
	out, errs string // the files
	heard     int    // lines of out
}

// start starts it, with some variables beside those of the test.
func start(t *testing.T, cmd *exec.Cmd, env ...string) *child {
	t.Helper()
	create := func() *os.File {
		f, err := os.CreateTemp(t.TempDir(), "")
		must(t, err)
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	out, errs := create(), create()
	if cmd.Stdout == nil {
		cmd.Stdout, cmd.Stderr = out, errs
	}
	cmd.Env = append(os.Environ(), env...)
	must(t, cmd.Start())
	k := &child{Cmd: cmd, t: t, out: out.Name(), errs: errs.Name()}
	t.Cleanup(func() {
		if cmd.ProcessState == nil {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			t.Logf("%q wrote:\n%s%s", cmd.Args, read(k.out), read(k.errs))
		}
	})
	return k
}

var escapes = regexp.MustCompile("\x1b\\[[0-9;?]*[a-zA-Z]|\r")

func read(file string) string {
	text, _ := os.ReadFile(file)
	return string(text)
}

// text is what it has written so far, without what steers a terminal.
func (k *child) text() string { return escapes.ReplaceAllString(read(k.out), "") }

// awaits waits until it has written something.
func (k *child) awaits(pattern string) {
	k.t.Helper()
	eventually(k.t, pattern, func() bool { return regexp.MustCompile("(?m)" + pattern).MatchString(k.text() + read(k.errs)) })
}

// hear waits for its next line.
func (k *child) hear() string {
	k.t.Helper()
	k.heard++
	eventually(k.t, "another line", func() bool { return strings.Count(k.text(), "\n") >= k.heard })
	return strings.Split(k.text(), "\n")[k.heard-1]
}

func (k *child) expect(want string) {
	k.t.Helper()
	if got := k.hear(); got != want {
		k.t.Errorf("it says %q, want %q", got, want)
	}
}

// pid is a process number that it tells.
func (k *child) pid() int {
	k.t.Helper()
	pid, err := strconv.Atoi(k.hear())
	must(k.t, err)
	return pid
}

func (k *child) signal(s os.Signal) { _ = k.Process.Signal(s) }

// ends waits for its end, and checks the exit status and what redlock has said on the
// standard error: nothing, unless there are patterns.
func (k *child) ends(status int, says ...string) {
	k.t.Helper()
	_ = k.Wait()
	errs := read(k.errs)
	if got := k.ProcessState.ExitCode(); got != status || len(says) == 0 && strings.Contains(errs, "redlock") {
		k.t.Errorf("exit status %d, want %d:\n%s%s", got, status, k.text(), errs)
	}
	wantAll(k.t, errs, says...)
}
