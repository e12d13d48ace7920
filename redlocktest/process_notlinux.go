//go:build !linux

package redlocktest

import (
	"errors"
	"syscall"
)

// fsyncWatch needs Linux's /proc.
type fsyncWatch struct{ file string }

func watchFsyncs(int, string) (*fsyncWatch, error) {
	return nil, errors.New("redlocktest: PowerLoss with Everysec works on Linux only")
}

func (*fsyncWatch) end()                  {}
func (*fsyncWatch) finish() (int64, bool) { return 0, false }

// dieWithParent is nothing that the kernel knows here: a test binary that is
// killed leaves its servers behind.
func dieWithParent() *syscall.SysProcAttr { return nil }
