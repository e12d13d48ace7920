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
)

func TestLinux(t *testing.T) { playAll(t, "testdata/linux", (*script).linux) }

// A session can have the start of a supervisor go wrong, if it runs $test as the command.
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

// linux does the commands of a script that are about terminals, and about the supervisor.
func (s *script) linux(words []string) (status int, stdout, stderr string) {
	switch verb, args := words[0], words[1:]; verb {
	case "terminal":
		s.terminal(args)
	case "type":
		_, err := s.last().keys.WriteString(args[0])
		must(s.t, err)
		for _, shows := range args[1:] {
			eventually(s.t, shows, func() bool { return strings.Contains(s.last().text(), shows) })
		}
	case "need":
		if _, err := exec.LookPath(args[1]); err != nil || args[0] == "root" && os.Getuid() != 0 {
			missing(s.t, args[0], "it takes "+strings.Join(args, " and "))
		}
	case "find":
		s.vars["supervisor"] = s.findSupervisor(args[1:])
	case "jolt":
		for i := range 4000 {
			_ = syscall.Kill(s.number(args[0]), when(i%2 == 0, syscall.SIGSTOP, syscall.SIGCONT))
			time.Sleep(200 * time.Microsecond)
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
		process, _ := readStat(pid)
		candidates = append(candidates, strconv.Itoa(process.parent))
	}
	threads, _ := filepath.Glob(s.expand("/proc/$pid/task/*/children"))
	for _, thread := range threads {
		candidates = append(candidates, strings.Fields(read(thread))...)
	}
	for _, pid := range candidates {
		if read("/proc/"+pid+"/comm") != supervisorName+"\n" {
			continue
		}
		eventually(s.t, "the supervisor leads a process group", func() bool {
			process, _ := readStat(pid)
			return process.group == process.pid
		})
		return pid
	}
	s.t.Fatal("redlock has no supervisor")
	return ""
}

// terminal starts a command in the foreground of one with 80 columns.
func (s *script) terminal(words []string) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		missing(s.t, "terminal", "no terminals here: "+err.Error())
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
	must(s.t, err)
	defer slave.Close()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	k := start(s.t, cmd, "REDLOCK_NODES="+s.list(), "TERM=xterm", "CI=", "NO_COLOR=")
	screen, err := os.Create(k.out)
	must(s.t, err)
	k.keys = master
	k.copied.Go(func() {
		_, _ = io.Copy(screen, master) // until the last who had it open has ended
		_ = screen.Close()
	})
	s.begun(k)
}

// The alarm rings by the boot clock, although Go's timer is far from due, as after a suspension.
func TestAlarmFollowsTheBootClock(t *testing.T) {
	t.Parallel()
	wake := newAlarm()
	<-wake.rings // A new alarm rings once.
	wake.addBootTimer()
	deadline := bootClock() + 20*time.Millisecond
	wake.set(deadline, deadline-time.Hour)
	select {
	case <-wake.rings:
		if early := deadline - bootClock(); early > 0 {
			t.Errorf("it rang %v too early", early)
		}
	case <-time.After(slowTTL):
		t.Error("it did not ring")
	}
}
