//go:build unix

package schedule_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv" // keeps the developer's settings from the host processes
)

const (
	// hostNodesVariable makes the test binary run as a host that uses the listed nodes.
	hostNodesVariable = "SCHEDULE_TEST_HOST_NODES"
	processInterval   = 2 * time.Second
)

func TestMain(m *testing.M) {
	if nodes := os.Getenv(hostNodesVariable); nodes != "" {
		fmt.Fprintln(os.Stderr, runHostProcess(nodes))
		os.Exit(1)
	}
	m.Run()
}

// runHostProcess prints a line for each start, until the process is killed or nobody reads the lines.
func runHostProcess(nodes string) error {
	locker, err := redlock.Open(redlock.SplitNodes(nodes), redlock.WithTTL(3*time.Second))
	if err != nil {
		return err
	}
	defer locker.Close()
	return schedule.Run(context.Background(), locker, jobName, schedule.Every(processInterval),
		func(ctx context.Context, run schedule.Occurrence) error {
			fmt.Println(os.Getpid(), run.Due.Unix(), run.Lock.Token())
			return takes(200*time.Millisecond)(ctx, run)
		})
}

// startHostProcesses returns the processes by ID, and their combined output.
func startHostProcesses(t *testing.T, fleet *redlocktest.Fleet, count int) (map[int]*os.Process, *bufio.Reader) {
	output, input, err := os.Pipe()
	require.NoError(t, err)
	defer input.Close()
	t.Cleanup(func() { output.Close() })
	require.NoError(t, output.SetReadDeadline(time.Now().Add(2*time.Minute)))
	processes := map[int]*os.Process{}
	for range count {
		command := exec.CommandContext(t.Context(), os.Args[0])
		command.Env = append(os.Environ(), hostNodesVariable+"="+strings.Join(fleet.URLs(), ","))
		command.Stdout = input
		command.Stderr = t.Output()
		require.NoError(t, command.Start())
		t.Cleanup(func() { _ = command.Wait() }) // The process is always killed.
		processes[command.Process.Pid] = command.Process
	}
	return processes, bufio.NewReader(output)
}

// Three processes share a job on real servers. One is stopped during a run, and one is killed during a run. The stopped
// process wakes up several due times later, and finally remains as the only host.
func TestRealProcesses(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	redlocktest.RequireServer(t)
	t.Parallel()
	fleet := redlocktest.New(t, 3, redlocktest.Processes())
	require.NoError(t, fleet.Locker(t).Close()) // The first Locker bootstraps the nodes.
	processes, output := startHostProcesses(t, fleet, 3)

	var previousDue int64
	var previousToken uint64
	nextRun := func() *os.Process {
		var pid int
		var due int64
		var token uint64
		_, err := fmt.Fscanln(output, &pid, &due, &token)
		require.NoError(t, err)
		if previousDue != 0 {
			require.Equal(t, "time since the previous due time", time.Duration(due-previousDue)*time.Second, processInterval)
			require.Equal(t, "has the token increased", token > previousToken, true)
		}
		previousDue, previousToken = due, token
		return processes[pid]
	}

	stopped := nextRun()
	require.NoError(t, stopped.Signal(syscall.SIGSTOP))
	require.NoError(t, nextRun().Kill())
	survivor := nextRun()
	nextRun()
	nextRun()
	require.NoError(t, stopped.Signal(syscall.SIGCONT))
	nextRun()
	nextRun()
	require.NoError(t, survivor.Kill())
	require.Equal(t, "last host", nextRun(), stopped)
}
