//go:build unix

package child

import (
	"os/exec"
	"syscall"
)

// OwnGroup gives a command of exec.CommandContext a process group of its own. A signal to the
// group of this process does not reach it then, so that its context alone decides when it ends.
// When that ends, the command is killed with all that it has started.
func OwnGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
