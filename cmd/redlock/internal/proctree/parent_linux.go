package proctree

import "syscall"

// AdoptOrphans makes this process the new parent of any descendant whose own parent ends.
func AdoptOrphans() {
	const setChildSubreaper = 36 // This is PR_SET_CHILD_SUBREAPER of prctl(2).
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0)
}

// DieWithParent makes the kernel kill the new process when the thread that started it ends.
// The caller must therefore lock its goroutine to its thread.
func DieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
