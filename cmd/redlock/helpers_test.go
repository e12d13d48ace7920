package main

import (
	"bytes"
	"context"
	"encoding/json"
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
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// binary is this test, which is the command for whoever starts it again: another
// program would have to be linked first, which takes longer than most tests.
var binary string

// separate has it linked all the same.
var separate bool

const asCommand = "REDLOCK_TEST_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		main()
	}
	os.Exit(func() int {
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
			fmt.Fprintln(os.Stderr, err)
			return 1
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
			_ = side.Value.Set(strconv.Itoa(2 * runtime.GOMAXPROCS(0)))
		}
		return m.Run()
	}())
}

// inside runs the command in this process, where no signal, terminal or variable
// matters: that takes a tenth of the time.
func inside(args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	status = app{stdout: &out, stderr: &errs, getenv: os.Getenv}.main(args)
	return status, out.String(), errs.String()
}

// command runs the binary and returns its exit status and what it wrote.
func command(t *testing.T, env []string, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.Command(binary, args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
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

// started is a command that a test talks to.
func started(t *testing.T, cmd *exec.Cmd, env ...string) *exec.Cmd {
	t.Helper()
	cmd.Env = append(os.Environ(), env...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if cmd.ProcessState == nil {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
	})
	return cmd
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within a minute: %s", what)
		}
	}
}

// Tests of the commands for operators run on a fleet that they do not wait for:
// its nodes vote from the start, and have plenty of time to answer.
const (
	slowTTL     = 30 * time.Second
	slowTimeout = 3 * time.Second
	patientTTL  = 8 * time.Second // of locks whose loss is waited for
)

// voting has the nodes of a fleet vote.
func voting(t *testing.T, fleet *redlocktest.Fleet, ttl time.Duration) {
	t.Helper()
	l := library(t, fleet, redlock.WithTTL(ttl))
	if err := l.Bootstrap(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// library is a Locker on the fleet, beside the command.
func library(t *testing.T, fleet *redlocktest.Fleet, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(fleet.Clients(), append([]redlock.Option{redlock.WithTTL(slowTTL), redlock.WithNodeTimeout(slowTimeout)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// holds takes a lock that somebody else is to find.
func holds(t *testing.T, fleet *redlocktest.Fleet, name, meta string) *redlock.Lock {
	t.Helper()
	k, err := library(t, fleet).Lock(context.Background(), name, redlock.Meta(meta), redlock.Wait(slowTTL))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// holdsEverywhere is holds, and waits for the nodes beyond the majority too.
func holdsEverywhere(t *testing.T, fleet *redlocktest.Fleet, name, meta string) *redlock.Lock {
	t.Helper()
	k := holds(t, fleet, name, meta)
	onAllNodes(t, fleet, name, 1)
	return k
}

// onAllNodes waits until each node that runs has so many keys of the pattern.
func onAllNodes(t *testing.T, fleet *redlocktest.Fleet, pattern string, keys int) {
	t.Helper()
	for _, n := range fleet.Nodes() {
		if !n.Running() {
			continue
		}
		eventually(t, fmt.Sprintf("%s has %d keys like %s", n.Addr(), keys, pattern), func() bool {
			found, err := n.Client().Keys(t.Context(), pattern).Result()
			return err == nil && len(found) == keys
		})
	}
}

// environ names the nodes, beside what the test has.
func environ(fleet *redlocktest.Fleet) []string {
	return []string{"REDLOCK_NODES=" + strings.Join(fleet.URLs(), ",")}
}

// operate runs a command on a fleet and checks its exit status.
func operate(t *testing.T, fleet *redlocktest.Fleet, want int, args ...string) (stdout, stderr string) {
	t.Helper()
	var status int
	var out, errs string
	if args[0] == "exec" { // whose command has our streams
		status, out, errs = command(t, environ(fleet), args...)
	} else {
		status, out, errs = inside(append(args, "--node-timeout", slowTimeout.String(), "--nodes", strings.Join(fleet.URLs(), ","))...)
	}
	if status != want {
		t.Errorf("redlock %s: exit status %d, want %d\n%s%s", strings.Join(args, " "), status, want, out, errs)
	}
	return out, errs
}

func decode[T any](t *testing.T, text string) T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("not JSON: %v\n%s", err, text)
	}
	return v
}

// unhurried are the flags of an exec whose lock is not lost on a busy machine.
var unhurried = []string{"exec", "--ttl", slowTTL.String(), "--node-timeout", slowTimeout.String()}

func execArgs(args ...string) []string { return append(append([]string(nil), unhurried...), args...) }
