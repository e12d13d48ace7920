package process

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FakeClock is the wall clock of the imaginary machine on which one Server runs. The caller serializes SetOffset
// with the starts of that server.
type FakeClock struct {
	// preloadVariables are the environment variables that load libfaketime into the server.
	preloadVariables []string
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
	libfaketime, libc, err := findLibraries()
	if err != nil {
		return nil, err
	}
	return &FakeClock{
		preloadVariables: preloadVariables(libfaketime, libc),
		settingsPath:     filepath.Join(dir, "clock"),
		rate:             cmp.Or(rate, 1),
	}, nil
}

// SetOffset makes the clock differ from the real one by offset, in addition to the drift that its rate causes.
func (c *FakeClock) SetOffset(offset time.Duration) error {
	c.offset = offset
	if err := c.writeSettings(); err != nil {
		return err
	}
	// Valkey 9.1 reads the wall clock only once per millisecond, so an immediate command could see the old offset.
	time.Sleep(2 * time.Millisecond)
	return nil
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
	env = append(env, c.preloadVariables...)
	return append(env, "FAKETIME_TIMESTAMP_FILE="+c.settingsPath, "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1")
}

// removeFaketimeSharedMemory removes the files that libfaketime leaves behind when its process is killed.
func removeFaketimeSharedMemory(pid int) {
	_ = os.Remove(fmt.Sprintf("/dev/shm/faketime_shm_%d", pid))
	_ = os.Remove(fmt.Sprintf("/dev/shm/sem.faketime_sem_%d", pid))
}
