package process

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/test/ports"
)

// ErrNoFaketime indicates that libfaketime is not installed.
var ErrNoFaketime = errors.New("redlocktest: Faketime and ClockRate require libfaketime, " +
	"but no libfaketimeMT.so.1 with a matching libc.so.6 was found under /usr/lib/*/faketime (install it with: " +
	"apt install faketime)")

// FaketimeGlob matches the path at which Debian and Ubuntu install libfaketime. It is a variable so that a test can
// simulate a machine without the library.
var FaketimeGlob = "/usr/lib/*/faketime/libfaketimeMT.so.1"

// CheckFaketimeInstalled returns ErrNoFaketime if the library is missing.
func CheckFaketimeInstalled() error {
	_, err := findPreloadLibraries()
	return err
}

// CheckFaketime returns an error if a FakeClock cannot work on this machine: ErrNoFaketime if the library is missing.
// It may start a server, so it must not be called in a synctest bubble.
func CheckFaketime() error {
	if err := CheckFaketimeInstalled(); err != nil {
		return err
	}
	return checkServerUnderFaketime()
}

// checkServerUnderFaketime starts a server with a FakeClock, once in each program. Debian's builds of Redis 8 and
// Valkey 8 and later crash then: they pass memory from jemalloc's own functions to those of the preloaded libc.
var checkServerUnderFaketime = sync.OnceValue(func() error {
	if !Available() {
		return nil // Starting a server reports that.
	}
	if err := startAndKillUnderFaketime(); err != nil {
		return fmt.Errorf("redlocktest: this redis-server does not run under libfaketime, "+
			"which Faketime and ClockRate require: %w", err)
	}
	return nil
})

func startAndKillUnderFaketime() error {
	dir, err := os.MkdirTemp("", "redlocktest-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	clock, err := NewFakeClock(dir, 1)
	if err != nil {
		return err
	}
	addr, reservation, err := ports.Reserve()
	if err != nil {
		return err
	}
	defer reservation.Close()
	server := &Server{Addr: addr, Dir: dir, Persistence: NoAOF, Clock: clock}
	if err := server.Start(true); err != nil {
		return err
	}
	server.Kill()
	return nil
}

// findPreloadLibraries returns the value of LD_PRELOAD that runs redis-server under libfaketime. The value lists
// libc after libfaketime on purpose. Without libc, a server that is linked with jemalloc hangs at its start,
// because jemalloc and libfaketime each wait for the other's first allocation.
func findPreloadLibraries() (string, error) {
	candidates, _ := filepath.Glob(FaketimeGlob)
	for _, libfaketime := range candidates {
		architecture := filepath.Base(filepath.Dir(filepath.Dir(libfaketime)))
		libc := filepath.Join("/lib", architecture, "libc.so.6")
		if _, err := os.Stat(libc); err == nil {
			return libfaketime + " " + libc, nil
		}
	}
	return "", ErrNoFaketime
}

// FakeClock is the wall clock of the imaginary machine on which one Server runs. The caller serializes SetOffset
// with the starts of that server.
type FakeClock struct {
	// preloadLibraries is the value of LD_PRELOAD for the server.
	preloadLibraries string
	// settingsPath names the file that libfaketime reads whenever the server asks for the time.
	settingsPath string
	// rate is the number of seconds that the clock advances per real second.
	rate float64

	// offset is the latest argument of SetOffset.
	offset time.Duration
	// accumulatedDrift is the time that the clock had gained through its rate when the latest process started.
	accumulatedDrift time.Duration
	// processStart is the real time at which the latest process started.
	processStart time.Time
}

// NewFakeClock returns a clock that runs rate times as fast as the real one, and keeps its settings in a file in
// dir. A rate of 0 means 1.
func NewFakeClock(dir string, rate float64) (*FakeClock, error) {
	libraries, err := findPreloadLibraries()
	if err != nil {
		return nil, err
	}
	return &FakeClock{preloadLibraries: libraries, settingsPath: filepath.Join(dir, "clock"), rate: cmp.Or(rate, 1)}, nil
}

// SetOffset makes the clock differ from the real one by offset, in addition to the drift that its rate causes.
func (c *FakeClock) SetOffset(offset time.Duration) error {
	c.offset = offset
	return c.writeSettings()
}

// prepareForStart carries the drift so far over to the process that is about to start. libfaketime applies the rate
// only from the start of a process, whereas a machine's clock keeps drifting across restarts of the server.
func (c *FakeClock) prepareForStart() error {
	now := time.Now()
	if !c.processStart.IsZero() {
		c.accumulatedDrift += time.Duration(float64(now.Sub(c.processStart)) * (c.rate - 1))
	}
	c.processStart = now
	return c.writeSettings()
}

// writeSettings replaces libfaketime's settings file atomically, because the server may read the file at any moment.
func (c *FakeClock) writeSettings() error {
	text := fmt.Sprintf("%+.6f", (c.offset + c.accumulatedDrift).Seconds())
	if c.rate != 1 {
		text += " x" + strconv.FormatFloat(c.rate, 'f', -1, 64)
	}
	tempPath := c.settingsPath + ".next"
	if err := os.WriteFile(tempPath, []byte(text+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(tempPath, c.settingsPath)
}

// environment returns the environment variables for a server that uses this clock. The monotonic clock is not
// faked, because event loops measure their waits with it.
func (c *FakeClock) environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "FAKETIME") || strings.HasPrefix(variable, "LD_PRELOAD=")
	})
	return append(env, "LD_PRELOAD="+c.preloadLibraries, "FAKETIME_TIMESTAMP_FILE="+c.settingsPath,
		"FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1")
}

// removeFaketimeSharedMemory removes the files that libfaketime leaves behind when its process is killed.
func removeFaketimeSharedMemory(pid int) {
	_ = os.Remove(fmt.Sprintf("/dev/shm/faketime_shm_%d", pid))
	_ = os.Remove(fmt.Sprintf("/dev/shm/sem.faketime_sem_%d", pid))
}
