//go:build unix

package child

import (
	"os/exec"
	"syscall"
)

// OwnGroup puts a command from exec.CommandContext into a new process group. Signals to the caller's process group then
// do not reach the command. When the command's context is cancelled, the whole new process group is killed.
func OwnGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
