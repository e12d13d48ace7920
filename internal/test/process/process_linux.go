package process

import "syscall"

// childAttributes returns the attributes with which a server starts.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		// The kernel kills the server when the thread that started it ends (see startChild), so a killed test binary
		// leaves no server behind.
		Pdeathsig: syscall.SIGKILL,
		// The server gets its own process group, because a SIGCONT to the caller's group would end a pause. The shell
		// sends that signal for "fg", and the kernel sends it when a group with a stopped process is orphaned.
		Setpgid: true,
	}
}
