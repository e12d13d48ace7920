package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
)

func requireExitNoResult(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != cli.ExitNoResult {
		t.Fatalf("%v ended with %v, want exit status %d", cmd, err, cli.ExitNoResult)
	}
}

func TestChaosReportSaysWhyNothingRan(t *testing.T) {
	dir := t.TempDir()
	requireExitNoResult(t, exec.Command(binary, "chaos", "replay", "redis://:hunter2@not-a-plan", "--report", dir))
	for _, name := range []string{"junit.xml", "summary.md", "summary.json", "report.html"} {
		text := clitest.ReadFile(filepath.Join(dir, name))
		if !strings.Contains(text, "replay could not be run") || strings.Contains(text, "hunter2") {
			t.Errorf("%s lacks the reason or contains the password: %.1000s", name, text)
		}
	}
}

// A directory named report.html makes writing the report fail. The junit.xml of an earlier run must be removed, or CI
// would show a stale result.
func TestChaosReportFailureLeavesNoJUnitFile(t *testing.T) {
	dir := t.TempDir()
	junit := filepath.Join(dir, "junit.xml")
	require.NoError(t, os.WriteFile(junit, []byte("an earlier result"), 0o644))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "report.html"), 0o755))
	requireExitNoResult(t, exec.Command(binary, "chaos", "replay", "testdata/sim.plan", "--report", dir))
	if _, err := os.Stat(junit); err == nil {
		t.Errorf("junit.xml exists: %s", clitest.ReadFile(junit))
	}
}

func TestChaosReportIncludesAnOutputError(t *testing.T) {
	readOnly, err := os.Open("testdata/sim.plan")
	require.NoError(t, err)
	defer readOnly.Close()
	dir := t.TempDir()
	cmd := exec.Command(binary, "chaos", "replay", "testdata/sim.plan", "--report", dir)
	cmd.Stdout = readOnly
	requireExitNoResult(t, cmd)
	if text := clitest.ReadFile(filepath.Join(dir, "junit.xml")); !strings.Contains(text, `<error message="printing the result`) {
		t.Errorf("junit.xml lacks the error: %s", text)
	}
}

// The plan breaks the safety assumptions, so its double grants must be shown without failing the run.
func TestChaosReplayShowsItsSeedAndWhatItObserved(t *testing.T) {
	dir := t.TempDir()
	plan := filepath.Join(dir, "loss.plan")
	const text = "tier sim\nseed 10\nnodes 3\nclients 5\nnames 1\nttl 1s\nmaxttl 1s\nduration 3s\npersist none\nguard off\n" +
		"fault 1s +10ms node 1,2,3 kill-empty\nfault 2s +10ms node 1,2,3 kill-empty\n"
	require.NoError(t, os.WriteFile(plan, []byte(text), 0o644))
	output, err := exec.Command(binary, "chaos", "replay", plan, "--times", "2", "--report", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	clitest.AssertMatches(t, string(output), `^sim .* [1-9]\d* double grants \(\d+ expected\)`, `^replayed the plan with seed 10$`)
	clitest.AssertMatches(t, clitest.ReadFile(filepath.Join(dir, "summary.json")), `^  "seed": 10,$`, `"last_seed": 10,$`)
}
