package process

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Job control sends SIGCONT to a whole process group, which must not resume a paused server.
func TestChildIsOutsideTheCallersProcessGroup(t *testing.T) {
	child, err := startChild(exec.Command("sleep", "60"))
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = child.Kill()
		<-child.exited
	})

	group, err := syscall.Getpgid(child.Pid)
	require.NoError(t, err)
	if group == syscall.Getpgrp() {
		t.Errorf("the child is in the test's process group %d", group)
	}
}
