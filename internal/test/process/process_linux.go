package process

import "syscall"

// childAttributes returns the attributes with which a server starts.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		// The kernel kills the server when the thread that started it ends (see startChild), so a killed test binary
		// leaves no server behind.
		Pdeathsig: syscall.SIGKILL,
		// A SIGCONT to the caller's process group would otherwise resume a paused server. The shell sends that signal
		// for "fg", and the kernel sends it if the shell of a background job exits while a member is stopped.
		Setpgid: true,
	}
}
