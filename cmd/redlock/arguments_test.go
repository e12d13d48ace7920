package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/execcmd"
)

// Parsing a long command line takes memory in proportion to its length, not to the square of its length.
func TestLongCommandLines(t *testing.T) {
	numbered := func(n int, format string) (words []string) {
		for i := range n {
			words = append(words, strings.Fields(fmt.Sprintf(format, i))...)
		}
		return words
	}
	const noNodes = "no nodes" // The command line was accepted.
	for _, c := range []struct {
		flags, command []string
		want           string
	}{
		{numbered(execcmd.MaxNames, "--name n%d"), nil, noNodes},
		{numbered(execcmd.MaxNames+1, "--name n%d"), nil, "--name: 101 names, and at most 100 can be locked together"},
		{numbered(execcmd.MaxSharedNames, "--name n%d"), nil, "--name: 5000 names"},
		{slices.Repeat([]string{"--name", "same"}, execcmd.MaxSharedNames), nil, noNodes},
		{append(numbered(execcmd.MaxSharedNames, "--name=n%d"), "--shared"), nil, noNodes},
		{append(numbered(execcmd.MaxSharedNames+1, "--name=n%d"), "--shared"), nil, "--name: 5001 names, and at most 5000 can be shared together"},
		{[]string{"--name", "a"}, numbered(10_000, "file%d"), noNodes},
	} {
		args := slices.Concat([]string{"exec"}, c.flags, []string{"--", binary}, c.command)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		status, _, said := runInProcess(args...)
		runtime.ReadMemStats(&after)
		megabytes := (after.TotalAlloc - before.TotalAlloc) >> 20
		if status != execcmd.ExitUsage || !strings.Contains(said, c.want) || megabytes > 50 {
			t.Errorf("%d arguments: status %d after %d MB, want %q in %.200q", len(args), status, megabytes, c.want, said)
		}
	}
}
