package job

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/quorumlock/redlock/cmd/redlock/internal/supervisor"
)

// These are the program names under which redlock starts itself as a helper process. They do not
// contain the word "redlock", so that "pkill redlock" leaves the helpers running.
const (
	supervisorName = "job-supervisor"
	listenerName   = "job-listener"
)

// RunIfHelper checks whether this process was started as a supervisor or a listener. If so, it runs that
// helper and exits. The function main must call RunIfHelper first.
func RunIfHelper() {
	var helperMain func()
	switch os.Args[0] {
	case supervisorName:
		helperMain = supervisor.Main
	case listenerName:
		helperMain = listenerMain
	default:
		return
	}
	// Without a process name of its own, the helper would appear as "exe" in ps and top.
	_ = os.WriteFile("/proc/self/comm", []byte(os.Args[0]), 0)
	helperMain()
	os.Exit(0)
}

// helperCommand returns a command that starts this program again, even if the program's file has been replaced.
func helperCommand(args ...string) *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: args, SysProcAttr: &syscall.SysProcAttr{}}
}
