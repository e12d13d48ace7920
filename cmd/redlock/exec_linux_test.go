package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// TestLinux runs the command-line sessions that need Linux, and compares their output.
func TestLinux(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	runScripts(t, "testdata/linux", (*script).executeLinuxCommand)
}

// supervisorName is the name under which the supervisor appears in the list of processes.
const supervisorName = "job-supervisor"

// A session that runs $test as the program can make the start of the supervisor fail in several ways.
func init() {
	if os.Args[0] != supervisorName {
		return
	}
	switch os.Getenv("REDLOCK_TEST_SUPERVISOR") {
	case "fails":
		os.Exit(3)
	case "signals-redlock":
		_ = syscall.Kill(os.Getppid(), syscall.SIGTERM)
		time.Sleep(time.Second)
	case "is-signalled":
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		time.Sleep(time.Minute)
	}
}

// executeLinuxCommand implements the script commands for terminals and the supervisor.
func (s *script) executeLinuxCommand(words []string) (status int, stdout, stderr string) {
	switch verb, args := words[0], words[1:]; verb {
	case "terminal":
		s.startInTerminal(args)
	case "type":
		_, err := s.currentChild().keyboard.WriteString(args[0])
		require.NoError(s.t, err)
		for _, wantText := range args[1:] {
			require.Eventually(s.t, clitest.HangTimeout, "the terminal shows "+wantText, func() bool {
				return strings.Contains(s.currentChild().plainStdout(), wantText)
			})
		}
	case "need":
		if _, err := exec.LookPath(args[1]); err != nil || args[0] == "root" && os.Getuid() != 0 {
			skipUnlessRequired(s.t, args[0], "the session requires "+strings.Join(args, " and "))
		}
		// Root in a container usually may not create namespaces.
		if args[1] == "unshare" && exec.Command("unshare", "--mount", "true").Run() != nil {
			skipUnlessRequired(s.t, args[0], "the session requires permission to create a mount namespace")
		}
	case "find":
		s.vars["supervisor"] = s.waitForSupervisor(args[1:])
	case "jolt":
		for range 2000 {
			for _, sig := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
				_ = syscall.Kill(s.mustParseInt(args[0]), sig)
				time.Sleep(200 * time.Microsecond)
			}
		}
	default:
		return s.executeUnixCommand(words)
	}
	return 0, "", ""
}

// waitForSupervisor waits until the supervisor has left redlock's process group, and returns its PID. The supervisor is
// the parent of the given command or, if none is given, a child of $pid.
func (s *script) waitForSupervisor(command []string) string {
	var candidates []string
	for _, pid := range command {
		process, _ := proctree.ReadProcess(pid)
		candidates = append(candidates, strconv.Itoa(process.ParentPID))
	}
	threads, _ := filepath.Glob(s.expand("/proc/$pid/task/*/children"))
	for _, thread := range threads {
		candidates = append(candidates, strings.Fields(clitest.ReadFile(thread))...)
	}
	for _, pid := range candidates {
		if clitest.ReadFile("/proc/"+pid+"/comm") != supervisorName+"\n" {
			continue
		}
		require.Eventually(s.t, clitest.HangTimeout, "the supervisor leads a process group", func() bool {
			process, _ := proctree.ReadProcess(pid)
			return process.GroupID == process.PID
		})
		return pid
	}
	s.t.Fatal("redlock has no supervisor")
	return ""
}

// startInTerminal starts a command in the foreground of a new pseudo-terminal with 80 columns.
func (s *script) startInTerminal(words []string) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		skipUnlessRequired(s.t, "terminal", "cannot open a pseudo-terminal: "+err.Error())
	}
	s.t.Cleanup(func() { _ = master.Close() })
	control := func(request uintptr, arg unsafe.Pointer) {
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, master.Fd(), request, uintptr(arg)); errno != 0 {
			s.t.Fatal(errno)
		}
	}
	var unlocked, n int32
	control(syscall.TIOCSPTLCK, unsafe.Pointer(&unlocked))
	control(syscall.TIOCGPTN, unsafe.Pointer(&n))
	control(syscall.TIOCSWINSZ, unsafe.Pointer(&[4]uint16{24, 80}))
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(s.t, err)
	defer slave.Close()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	process := mustStart(s.t, cmd, "REDLOCK_NODES="+s.nodesFlag(), "TERM=xterm", "CI=", "NO_COLOR=")
	screen, err := os.Create(process.stdoutFile)
	require.NoError(s.t, err)
	process.keyboard = master
	process.screenCopied.Go(func() {
		_, _ = io.Copy(screen, master) // The copy ends when the last process has closed the terminal.
		_ = screen.Close()
	})
	s.addChild(process)
}
