//go:build unix

package sigterm_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// hangLimit is how long a trial waits for each of its steps.
const hangLimit = time.Minute

// program is an executable. role is the value of roleVariable, which only the test binary reads.
type program struct{ executable, role string }

// trial consists of the processes that compete for one lock.
type trial struct {
	*testing.T
	fleet    *redlocktest.Fleet
	program  program
	lockName string
	// journal receives the standard output of all processes. It is opened for appending, so the order of its lines is
	// the order of the steps, whatever the clock does.
	journal *os.File
}

func newTrial(t *testing.T, fleet *redlocktest.Fleet, p program) trial {
	journal, err := os.OpenFile(filepath.Join(t.TempDir(), "journal"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	require.NoError(t, err)
	t.Cleanup(func() { _ = journal.Close() })
	return trial{T: t, fleet: fleet, program: p, lockName: t.Name(), journal: journal}
}

// mustStart starts a process, which is killed when the trial ends.
func (t trial) mustStart() *exec.Cmd {
	process := exec.CommandContext(t.Context(), t.program.executable, append([]string{t.lockName}, t.fleet.URLs()...)...)
	process.Env = append(os.Environ(), roleVariable+"="+t.program.role)
	var stderr strings.Builder
	process.Stdout = t.journal
	process.Stderr = &stderr
	require.NoError(t, process.Start())
	t.Cleanup(func() {
		_ = process.Wait()
		if t.Failed() && stderr.Len() > 0 {
			t.Logf("process %d wrote:\n%s", process.Process.Pid, &stderr)
		}
	})
	return process
}

// step is a line of the journal.
type step struct {
	line  int
	at    time.Time
	state string
}

// stepsOf returns the steps that a process has reported so far.
func (t trial) stepsOf(process *exec.Cmd) []step {
	journal, err := os.ReadFile(t.journal.Name())
	require.NoError(t, err)
	lines := strings.Split(string(journal), "\n")
	var steps []step
	for i, line := range lines[:len(lines)-1] { // The last line is empty or incomplete.
		var pid int
		var nanoseconds int64
		var state string
		_, err := fmt.Sscan(line, &pid, &nanoseconds, &state)
		require.NoError(t, err)
		if pid == process.Process.Pid {
			steps = append(steps, step{line: i, at: time.Unix(0, nanoseconds), state: state})
		}
	}
	return steps
}

// waitForFirstStep waits until a process has begun its work.
func (t trial) waitForFirstStep(process *exec.Cmd) step {
	t.Helper()
	t.waitUntil("the process works", func() bool { return len(t.stepsOf(process)) > 0 })
	return t.stepsOf(process)[0]
}

// waitForWaiter waits until the lock has a queue on a majority of the nodes.
func (t trial) waitForWaiter() {
	t.Helper()
	queue := keyspace.Queue("lock:" + t.lockName)
	t.waitUntil("the successor waits", func() bool { return len(t.fleet.Keys(queue)[queue]) >= 2 })
}

// waitUntil polls slowly, so that concurrent trials do not starve the programs of CPU time.
func (t trial) waitUntil(description string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(hangLimit); !condition(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting until ", description)
		}
	}
}
