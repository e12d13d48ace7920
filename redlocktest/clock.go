package redlocktest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

var errNoFaketime = errors.New("redlocktest: no libfaketimeMT.so.1 with a libc.so.6 beside it under /usr/lib/*/faketime:" +
	" Faketime and ClockRate need it (install it with: apt install faketime)")

// faketimeLibs is where Debian and Ubuntu have the library; a variable for a
// test that looks where there is none.
var faketimeLibs = "/usr/lib/*/faketime/libfaketimeMT.so.1"

// preload finds what has to be loaded before a redis-server. libc comes after
// libfaketime on purpose: a server that is linked with jemalloc hangs at its
// start otherwise, since each waits for the other's first allocation.
func preload() (string, error) {
	found, _ := filepath.Glob(faketimeLibs)
	for _, lib := range found {
		triplet := filepath.Base(filepath.Dir(filepath.Dir(lib)))
		libc := filepath.Join("/lib", triplet, "libc.so.6")
		if _, err := os.Stat(libc); err == nil {
			return lib + " " + libc, nil
		}
	}
	return "", errNoFaketime
}

// clock is the clock of the machine that one process believes it runs on.
type clock struct {
	preload string
	file    string // read by libfaketime whenever the process asks for the time
	rate    float64

	// Guarded by the lock of the Node.
	offset time.Duration
	lead   time.Duration // gained by the rate before the present process started
	start  time.Time     // of the present process
}

// newClock takes a rate of 0 for 1.
func newClock(dir string, rate float64) (*clock, error) {
	libs, err := preload()
	return &clock{preload: libs, file: filepath.Join(dir, "clock"), rate: cmp.Or(rate, 1)}, err
}

// begin is called before each start. libfaketime counts the rate from the start
// of the process, a machine's clock goes on while the process is down.
func (c *clock) begin() error {
	now := time.Now()
	if !c.start.IsZero() {
		c.lead += time.Duration(float64(now.Sub(c.start)) * (c.rate - 1))
	}
	c.start = now
	return c.write()
}

// write replaces the file in one step: the process may read it at any moment.
func (c *clock) write() error {
	text := fmt.Sprintf("%+.6f", (c.offset + c.lead).Seconds())
	if c.rate != 1 {
		text += " x" + strconv.FormatFloat(c.rate, 'f', -1, 64)
	}
	next := c.file + ".next"
	if err := os.WriteFile(next, []byte(text+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(next, c.file)
}

// environ is the environment of the process. The monotonic clock stays right:
// event loops wait by it.
func (c *clock) environ() []string {
	env := slices.DeleteFunc(os.Environ(), func(s string) bool {
		return strings.HasPrefix(s, "FAKETIME") || strings.HasPrefix(s, "LD_PRELOAD=")
	})
	return append(env, "LD_PRELOAD="+c.preload, "FAKETIME_TIMESTAMP_FILE="+c.file,
		"FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1")
}

// tidy removes what libfaketime leaves behind in a process that was killed.
func (c *clock) tidy(pid int) {
	_ = os.Remove(fmt.Sprintf("/dev/shm/faketime_shm_%d", pid))
	_ = os.Remove(fmt.Sprintf("/dev/shm/sem.faketime_sem_%d", pid))
}

// SetClock makes the wall clock of the node's machine differ from the real one
// by offset from now on, for example 20*time.Second, time.Hour or
// -time.Minute; zero sets it right. What the rate of ClockRate has gained or
// lost comes on top. The server sees it the next time it looks at its clock:
// TIME and the expiry of keys jump with it, its timers do not. It outlasts a
// restart, and may be called while the node is paused or down.
//
// It needs the option Faketime or ClockRate and panics without. An error means
// that the clock is as it was.
func (n *Node) SetClock(offset time.Duration) error {
	p, ok := n.server.(*process)
	if !ok || p.clock == nil {
		panic("redlocktest: Node.SetClock needs the options Processes and Faketime")
	}
	defer n.lock()()
	if n.closed {
		return errClosed
	}
	p.clock.offset = offset
	if err := p.clock.write(); err != nil {
		return fmt.Errorf("redlocktest: %w", err)
	}
	return nil
}
