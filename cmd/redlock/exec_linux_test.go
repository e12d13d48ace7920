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

func TestLinux(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	playAll(t, "testdata/linux", (*script).linux)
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

// linux runs the commands of the script language that deal with terminals and with the supervisor.
func (s *script) linux(words []string) (status int, stdout, stderr string) {
	switch verb, args := words[0], words[1:]; verb {
	case "terminal":
		s.terminal(args)
	case "type":
		_, err := s.last().keyboard.WriteString(args[0])
		require.NoError(s.t, err)
		for _, shows := range args[1:] {
			clitest.Eventually(s.t, shows, func() bool { return strings.Contains(s.last().text(), shows) })
		}
	case "need":
		if _, err := exec.LookPath(args[1]); err != nil || args[0] == "root" && os.Getuid() != 0 {
			skipUnlessRequired(s.t, args[0], "it takes "+strings.Join(args, " and "))
		}
	case "find":
		s.vars["supervisor"] = s.findSupervisor(args[1:])
	case "jolt":
		for range 2000 {
			for _, sig := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
				_ = syscall.Kill(s.number(args[0]), sig)
				time.Sleep(200 * time.Microsecond)
			}
		}
	default:
		return s.unix(words)
	}
	return 0, "", ""
}

// findSupervisor returns the process number of the supervisor, once that has left the process group
// of redlock. It is the parent of the command if that is given, and else a child of $pid.
func (s *script) findSupervisor(command []string) string {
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
		clitest.Eventually(s.t, "the supervisor leads a process group", func() bool {
			process, _ := proctree.ReadProcess(pid)
			return process.GroupID == process.PID
		})
		return pid
	}
	s.t.Fatal("redlock has no supervisor")
	return ""
}

// terminal starts a command in the foreground of a new pseudo-terminal with 80 columns.
func (s *script) terminal(words []string) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		skipUnlessRequired(s.t, "terminal", "no terminals here: "+err.Error())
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
	process := start(s.t, cmd, "REDLOCK_NODES="+s.nodesFlag(), "TERM=xterm", "CI=", "NO_COLOR=")
	screen, err := os.Create(process.stdoutFile)
	require.NoError(s.t, err)
	process.keyboard = master
	process.screenCopied.Go(func() {
		_, _ = io.Copy(screen, master) // The copy ends when the last process has closed the terminal.
		_ = screen.Close()
	})
	s.addChild(process)
}
