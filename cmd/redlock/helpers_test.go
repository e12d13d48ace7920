package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
)

var (
	// binary is the path of the program under test. Normally it is the test binary itself, which acts as
	// the command when it is started again. Linking a separate program would take longer than most tests.
	binary string
	// buildSeparateBinary makes TestMain build a separate program nevertheless.
	buildSeparateBinary bool
)

// actAsCommand is the environment variable that makes the test binary run main instead of the tests.
const actAsCommand = "REDLOCK_TEST_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(actAsCommand) != "" {
		main()
	}
	var err error
	binary, err = os.Executable()
	if err == nil && buildSeparateBinary {
		binary = filepath.Join(os.TempDir(), fmt.Sprintf("redlock-%d.exe", os.Getpid()))
		defer os.Remove(binary)
		err = exec.Command("go", "build", "-o", binary, ".").Run()
	}
	if err == nil {
		os.Stdin, err = os.Open(os.DevNull) // The command must not find a terminal in which to ask for confirmation.
	}
	if err != nil {
		panic(err)
	}
	_ = os.Setenv(actAsCommand, "1")
	// A child inherits the signals that this process ignores, as under nohup or in the background of a
	// script. A signal that this process catches has its default action in the child.
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	logging.Disable()
	debug.SetGCPercent(400) // Each command that runs in this process builds its parser and its clients anew.
	// Most tests spend their time waiting, so more of them can run at once than there are CPUs.
	_ = flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0)))
	flag.Parse()
	parallel := flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int)
	quickSlots = make(chan struct{}, parallel)
	slowSlots = make(chan struct{}, parallel)
	m.Run()
}

// skipUnlessRequired skips a test that lacks a feature, or fails it if REDLOCK_TEST_REQUIRE names the feature.
func skipUnlessRequired(t *testing.T, feature, reason string) {
	t.Helper()
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), feature) {
		t.Fatal(reason + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(reason)
}

// runInProcess runs the command inside the test process, which takes a tenth of the time of starting it.
// It suits tests in which no signal, terminal or environment variable matters.
func runInProcess(args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	status = run(cli.Streams{Stdout: &out, Stderr: &errs}, args)
	return status, out.String(), errs.String()
}

// child is a process that a test has started. It writes to files rather than pipes, because waiting for
// the child would otherwise also wait for every descendant that has inherited the pipe.
type child struct {
	*exec.Cmd
	stdoutFile string
	stderrFile string
	// linesConsumed is the number of lines of standard output that the command "readline" has returned.
	linesConsumed int
	// keyboard is the master side of the child's terminal, if it has one. What is written to it counts as typed.
	keyboard *os.File
	// screenCopied is done when all output of the child's terminal has been copied to stdoutFile.
	screenCopied sync.WaitGroup
}

// mustStart starts a child with additional environment variables. The child is killed when the test ends.
func mustStart(t *testing.T, cmd *exec.Cmd, env ...string) *child {
	t.Helper()
	createFile := func() *os.File {
		file, err := os.CreateTemp(t.TempDir(), "")
		require.NoError(t, err)
		t.Cleanup(func() { _ = file.Close() })
		return file
	}
	stdout, stderr := createFile(), createFile()
	if cmd.Stdout == nil {
		cmd.Stdout = stdout
		cmd.Stderr = stderr
	}
	cmd.Env = append(os.Environ(), env...)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		if cmd.ProcessState == nil {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
		if t.Failed() {
			t.Logf("%q wrote:\n%s%s", cmd.Args, clitest.ReadFile(stdout.Name()), clitest.ReadFile(stderr.Name()))
		}
	})
	return &child{Cmd: cmd, stdoutFile: stdout.Name(), stderrFile: stderr.Name()}
}

// plainStdout returns what the child has written to standard output so far, without escape sequences.
func (c *child) plainStdout() string { return clitest.StripEscapes(clitest.ReadFile(c.stdoutFile)) }
