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
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/node"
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
	logging.Disable()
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

// list is the value of --nodes.
func (s *script) list() string { return strings.Join(s.URLs(), ",") }

// library is a Locker beside the command.
func (s *script) library(opts ...redlock.Option) *redlock.Locker {
	l, err := redlock.Open(s.URLs(), append([]redlock.Option{redlock.WithTTL(slowTTL), redlock.WithNodeTimeout(slowTimeout)}, opts...)...)
	must(s.t, err)
	s.t.Cleanup(func() { _ = l.Close() })
	return l
}

// nodes starts those of the script.
func (s *script) nodes(n string, kinds []string) {
	var opts []redlocktest.Option
	for _, kind := range kinds {
		switch kind {
		case "processes":
			redlocktest.RequireServer(s.t)
			opts = append(opts, redlocktest.Processes())
		case "password":
			opts = append(opts, redlocktest.Args("--requirepass", "hunter2", "--masterauth", "hunter2"))
		case "faketime":
			redlocktest.RequireFaketime(s.t)
			opts = append(opts, redlocktest.Faketime())
		case "tapped":
			opts = append(opts, redlocktest.Tapped())
		case "durable":
			opts = append(opts, redlocktest.Persist(redlocktest.Always))
		}
	}
	s.Fleet = redlocktest.New(s.t, int(n[0]-'0'), opts...)
	s.vars["nodes"], s.vars["maxttl"], s.vars["left"] = s.list(), slowTTL.String(), "`([12]\\d\\.\\d\\d|30\\.00)s`"
	s.vars["exec"] = fmt.Sprintf("'%s' exec --nodes %s --ttl %s --node-timeout %s --name a", binary, s.list(), slowTTL, slowTimeout)
	s.vars["tidy"] = fmt.Sprintf("sh testdata/unix/tidy.sh '%s' %s", binary, s.list())
	for i, n := range s.Nodes() {
		s.vars[fmt.Sprint("node", i+1)] = n.Addr()
		_, s.vars[fmt.Sprint("port", i+1)], _ = strings.Cut(n.Addr(), ":")
	}
	if !slices.Contains(kinds, "new") {
		l := s.library()
		must(s.t, l.Bootstrap(s.t.Context()))
		must(s.t, l.Close()) // no client is left who would notice a restart
	}
}

// took waits until a lock is on the nodes beyond the majority too, and notes what a script may want to know of it.
func (s *script) took(k *redlock.Lock, err error) {
	must(s.t, err)
	for _, n := range s.Nodes() {
		eventually(s.t, n.Addr()+" has "+k.Name(), func() bool {
			return !n.Running() || len(n.Client().Keys(s.t.Context(), k.Name()+"*").Val()) == len(s.Keys(k.Name()+"*"))
		})
	}
	name, _, _ := strings.Cut(k.Name(), ":") // of its semaphore, if it is a permit
	s.locks[name] = k
	random, _, _ := strings.Cut(k.Value(), ":")
	s.values = append(s.values, random[:12], random[len(random)-12:])
	s.vars["value"], s.vars["end"] = k.Value(), random[len(random)-8:]
	s.vars["token"], s.vars["counter"] = fmt.Sprint(k.Token()), node.Counter(k.Name())
}

// touch does something to a node.
func (s *script) touch(n *redlocktest.Node, what string, args []string) error {
	d, _ := time.ParseDuration(strings.Join(args, ""))
	switch what {
	case "killed":
		n.Kill()
	case "paused":
		n.Pause()
	case "delayed":
		n.Delay(d)
	case "restarted":
		return n.Restart()
	case "emptied":
		return n.RestartEmpty()
	case "ahead":
		return n.SetClock(d)
	default:
		command := []any{what}
		for _, arg := range args {
			command = append(command, arg)
		}
		return n.Client().Do(s.t.Context(), command...).Err()
	}
	return nil
}

// child is a process that a test talks to. It writes to files, so that its end is not
// that of a pipe which it has handed on.
type child struct {
	*exec.Cmd
	out, errs string         // the files
	heard     int            // lines of out
	keys      *os.File       // of its terminal, if it has one: what is written here is typed
	copied    sync.WaitGroup // the screen of that, to out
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
	k := &child{Cmd: cmd, out: out.Name(), errs: errs.Name()}
	t.Cleanup(func() {
		if cmd.ProcessState == nil {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
		if t.Failed() {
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
