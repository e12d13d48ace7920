package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestOutputToAFullDisk(t *testing.T) {
	t.Parallel()
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	require.NoError(t, err)
	defer full.Close()
	nodes := " --best-effort --node-timeout 10s --nodes " + redlocktest.New(t, 1).URLs()[0]

	for line, want := range map[string]int{
		"--help":            cli.ExitNoResult,
		"--version":         cli.ExitNoResult,
		"completion bash":   cli.ExitNoResult,
		"inspect a" + nodes: cli.ExitNoResult,

		"doctor --nodes unix://" + shortdir.New(t) + "/missing": cli.ExitFailure,
	} {
		var stderr strings.Builder
		status := run(cli.Streams{Stdout: full, Stderr: &stderr}, strings.Fields(line))
		if status != want || stderr.String() != "redlock: the output is incomplete: write /dev/full: no space left on device\n" {
			t.Errorf("%s: status %d, want %d; errors %q", line, status, want, &stderr)
		}
	}

	// A job handles the write error itself, and its exit status 2 is not mistaken for a usage error.
	args := strings.Fields("exec --name a --ttl 30s" + nodes + " -- sh -c")
	job := exec.Command(binary, append(args, "echo text 2>/dev/null || exit 2")...)
	var stderr strings.Builder
	job.Stdout = full
	job.Stderr = &stderr
	if err := job.Run(); job.ProcessState.ExitCode() != 2 || stderr.Len() > 0 {
		t.Errorf("exec: %v; errors %q", err, &stderr)
	}
}
