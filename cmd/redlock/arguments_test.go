package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestSplitCommand(t *testing.T) {
	for _, line := range []string{
		"exec --name a -- ls | -l --name b -- c",
		"exec --name a ls | -l --name b",
		"exec --name=a --try ls -l x y | z",
		"exec -E 3 --name a -- -- | x",
		"exec --name a -- |",
		"chaos replay a b |",
	} {
		wantHead, wantTail, _ := strings.Cut(line, "|")
		head, tail := splitCommand(strings.Fields(wantHead + wantTail))
		if !slices.Equal(head, strings.Fields(wantHead)) || !slices.Equal(tail, strings.Fields(wantTail)) {
			t.Errorf("%s: cut into %q and %q", line, head, tail)
		}
	}
}

// A long command line is answered in memory that grows with its length, and not with the square of that.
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
		{numbered(maxNames, "--name n%d"), nil, noNodes},
		{numbered(maxNames+1, "--name n%d"), nil, "--name: 101 names, and at most 100 can be locked together"},
		{numbered(maxSharedNames, "--name n%d"), nil, "--name: 5000 names"},
		{slices.Repeat([]string{"--name", "same"}, maxSharedNames), nil, noNodes},
		{append(numbered(maxSharedNames, "--name=n%d"), "--shared"), nil, noNodes},
		{append(numbered(maxSharedNames+1, "--name=n%d"), "--shared"), nil, "--name: 5001 names, and at most 5000 can be shared together"},
		{[]string{"--name", "a"}, numbered(10_000, "file%d"), noNodes},
	} {
		args := slices.Concat([]string{"exec"}, c.flags, []string{"--", binary}, c.command)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		status, _, said := inside(args...)
		runtime.ReadMemStats(&after)
		megabytes := (after.TotalAlloc - before.TotalAlloc) >> 20
		if status != exitExecUsage || !strings.Contains(said, c.want) || megabytes > 50 {
			t.Errorf("%d arguments: status %d after %d MB, want %q in %.200q", len(args), status, megabytes, c.want, said)
		}
	}
}
