//go:build !linux

package process

import (
	"errors"
	"syscall"
)

// fsyncWatcher cannot be started on this system, because watching fsyncs needs the /proc of Linux.
type fsyncWatcher struct{ aofPath string }

func startFsyncWatcher(int, string) (*fsyncWatcher, error) {
	return nil, errors.New("redlocktest: PowerLoss with Everysec is only supported on Linux")
}

func (*fsyncWatcher) close()                              {}
func (*fsyncWatcher) lengthAfterPowerLoss() (int64, bool) { return 0, false }

// childAttributes returns nil, because this system cannot kill a child together with its parent. A killed test binary
// leaves its servers behind. They therefore stay in the caller's process group, where Ctrl-C terminates them, although
// the shell's "fg" can then resume a paused server.
func childAttributes() *syscall.SysProcAttr { return nil }
