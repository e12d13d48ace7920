package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// cpuTicksByPID returns the CPU time, in 10 ms ticks, of each live process in a session except the leader.
func cpuTicksByPID(leader int) map[int]int {
	members := map[int]int{}
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // The pattern is well-formed.
	for _, file := range files {
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		_, afterName, _ := strings.Cut(clitest.ReadFile(file), ") ")
		fields := strings.Fields(afterName)
		const state, session, userTime, systemTime = 0, 3, 11, 12
		if len(fields) <= systemTime || fields[state] == "Z" || fields[session] != strconv.Itoa(leader) || pid == leader {
			continue
		}
		user, _ := strconv.Atoi(fields[userTime])
		system, _ := strconv.Atoi(fields[systemTime])
		members[pid] = user + system
	}
	return members
}

// isInitializedChaosChild reports whether a process is a child of a chaos run and has finished starting. Such a child
// ignores SIGTERM.
func isInitializedChaosChild(pid int) bool {
	if !strings.Contains(clitest.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)), "REDLOCK_CHAOS_PART=") {
		return false
	}
	_, afterLabel, _ := strings.Cut(clitest.ReadFile(fmt.Sprintf("/proc/%d/status", pid)), "SigIgn:")
	var ignored uint64
	_, _ = fmt.Sscanf(afterLabel, "%x", &ignored) // A process that has ended ignores nothing.
	return ignored&(1<<(syscall.SIGTERM-1)) != 0
}

// waitForBusyChild waits until a child is running plans or acquiring locks, and returns its PID. CPU time spent on
// startup does not count, because it has no upper bound.
func waitForBusyChild(t *testing.T, leader int) (child int) {
	t.Helper()
	const ticksOfWork = 4
	ticksAfterStart := map[int]int{}
	require.Eventually(t, clitest.HangTimeout, "a child process is busy", func() bool {
		for pid, ticks := range cpuTicksByPID(leader) {
			before, hasStarted := ticksAfterStart[pid]
			if !hasStarted && isInitializedChaosChild(pid) {
				ticksAfterStart[pid] = ticks
			}
			if hasStarted && ticks >= before+ticksOfWork {
				child = pid
			}
		}
		return child != 0
	})
	return child
}

// mustWriteLongPlan writes a ten-minute plan for the processes tier, and returns its path.
func mustWriteLongPlan(t *testing.T) string {
	plan := filepath.Join(t.TempDir(), "processes.plan")
	const text = "tier processes\nnodes 3\nclients 2\nnames 1\nttl 600ms\nmaxttl 600ms\nduration 10m\nguard on\nfencing on\n"
	require.NoError(t, os.WriteFile(plan, []byte(text), 0o644))
	return plan
}

// A signal to all processes of a run is not reported as a failure, and leaves no process behind.
func TestChaosEndsOnSignals(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	plan := mustWriteLongPlan(t)
	simulation := []string{"--tier", "sim", "--duration", "10m"}
	for _, c := range []struct {
		signal syscall.Signal
		args   []string
	}{
		{syscall.SIGTERM, simulation},
		{syscall.SIGHUP, simulation},
		{syscall.SIGTERM, []string{"replay", plan}},
		{syscall.SIGINT, []string{"replay", plan}},
	} {
		t.Run(fmt.Sprint(c.signal, " ", c.args[0]), func(t *testing.T) {
			if c.args[0] == "replay" {
				redlocktest.RequireServer(t)
			}
			cmd := exec.Command(binary, append(append([]string{"chaos"}, c.args...), "--report", t.TempDir())...)
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
			process := mustStart(t, cmd, "GOMAXPROCS=1")
			waitForBusyChild(t, cmd.Process.Pid)
			require.NoError(t, syscall.Kill(-cmd.Process.Pid, c.signal))
			_ = cmd.Wait() // The exit status is checked below.
			status := cmd.ProcessState.ExitCode()
			reportsError := strings.Contains(process.plainStdout(), "could not be") || strings.Contains(process.plainStdout(), "encountered an error")
			if status != cli.ExitOK && status != cli.ExitNoResult || reportsError {
				t.Errorf("redlock chaos exited with %v", cmd.ProcessState)
			}
			if left := cpuTicksByPID(cmd.Process.Pid); len(left) > 0 {
				t.Errorf("processes are still running: %v", left)
			}
		})
	}
}

// A signal does not hide that a client has crashed before it.
func TestChaosReportsACrashBeforeTheSignal(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	redlocktest.RequireServer(t)
	cmd := exec.Command(binary, "chaos", "replay", mustWriteLongPlan(t), "--report", t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	process := mustStart(t, cmd)
	client := waitForBusyChild(t, cmd.Process.Pid)
	require.NoError(t, syscall.Kill(client, syscall.SIGKILL))
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait() // The exit status is checked below.
	if cmd.ProcessState.ExitCode() != cli.ExitNoResult || !strings.Contains(process.plainStdout(), "exited unexpectedly: signal: killed") {
		t.Errorf("redlock chaos exited with %v", cmd.ProcessState)
	}
}

// In "redlock chaos | tee log", Ctrl-C also terminates tee. The broken pipe must not prevent the report.
func TestChaosWritesItsReportWithoutAReader(t *testing.T) {
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer writer.Close()
	dir := t.TempDir()
	cmd := exec.Command(binary, "chaos", "--tier", "sim", "--duration", "10m", "--report", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Stdout = writer
	mustStart(t, cmd, "GOMAXPROCS=1")
	waitForBusyChild(t, cmd.Process.Pid)
	require.NoError(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT))
	require.NoError(t, reader.Close())
	_ = cmd.Wait() // The exit status is ignored, because such a short run may be inconclusive.
	if _, err := os.Stat(filepath.Join(dir, "summary.json")); err != nil {
		t.Errorf("redlock chaos exited with %v: %v", cmd.ProcessState, err)
	}
}

// The suite's process contains the proxies, so held locks expire while it is suspended. In a maintenance plan on a
// healthy machine, that would be a violation.
func TestChaosOnASuspendedMachineIsUndecided(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	redlocktest.RequireServer(t)
	dir := t.TempDir()
	plan := filepath.Join(dir, "processes.plan")
	const text = "tier processes\nnodes 1\nclients 3\nnames 1\nttl 2s\nmaxttl 2s\nduration 15s\nguard on\nwork maintenance\nmaxpause 2s\n"
	require.NoError(t, os.WriteFile(plan, []byte(text), 0o644))
	cmd := exec.Command(binary, "chaos", "replay", plan, "--report", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	process := mustStart(t, cmd)
	waitForBusyChild(t, cmd.Process.Pid)

	require.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
	time.Sleep(5 * time.Second)
	require.NoError(t, cmd.Process.Signal(syscall.SIGCONT))

	_ = cmd.Wait() // The exit status is checked below.
	output := process.plainStdout()
	if cmd.ProcessState.ExitCode() != cli.ExitNoResult || !strings.Contains(output, "Undecided: this machine was overloaded or suspended") {
		t.Errorf("redlock chaos exited with %v:\n%s", cmd.ProcessState, output)
	}
}
