//go:build unix

package child

import (
	"os/exec"
	"syscall"
)

// SetProcessGroup puts a command from exec.CommandContext into a new process group. Signals to the caller's process
// group then do not reach the command. When the command's context is cancelled, the whole new group is killed.
func SetProcessGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
