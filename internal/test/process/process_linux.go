package process

import "syscall"

// dieWithParent returns attributes that make the kernel kill a child when the thread that started it ends (see
// startChild), so that a killed test binary leaves no server behind.
func dieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
