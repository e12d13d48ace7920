package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/execcmd"
	"github.com/quorumlock/redlock/internal/limits"
)

// Parsing a long command line takes memory in proportion to its length, not to the square of its length.
func TestLongCommandLines(t *testing.T) {
	numbered := func(n int, format string) (words []string) {
		for i := range n {
			words = append(words, strings.Fields(fmt.Sprintf(format, i))...)
		}
		return words
	}
	const noNodes = "no nodes" // This error shows that parsing succeeded.
	longPrefix := "--prefix=" + strings.Repeat("p", 4096)
	for _, c := range []struct {
		flags, command []string
		want           string
	}{
		{numbered(execcmd.MaxNames, "--name n%d"), nil, noNodes},
		{numbered(execcmd.MaxNames+1, "--name n%d"), nil, "--name: got 101 names, but at most 100 can be locked together"},
		{numbered(execcmd.MaxSharedNames, "--name n%d"), nil, "--name: got 5000 names"},
		{slices.Repeat([]string{"--name", "same"}, execcmd.MaxSharedNames), nil, noNodes},
		{append(numbered(execcmd.MaxSharedNames, "--name=n%d"), "--shared"), nil, noNodes},
		{append(numbered(execcmd.MaxSharedNames+1, "--name=n%d"), "--shared"), nil, "--name: got 5001 names, but at most 5000 can be shared together"},
		{append(numbered(2048, "--name=n%d"), "--shared", longPrefix), nil, noNodes},
		{append(numbered(2049, "--name=n%d"), "--shared", longPrefix), nil, "--name: got 2049 names, but at most 2048 are allowed with"},
		{[]string{"--name", "a"}, numbered(10_000, "file%d"), noNodes},
		{append([]string{"--name=a", binary}, numbered(10_000, "-%d")...), nil, noNodes},
		{append(numbered(500, "--meta=%d"), slices.Repeat([]string{"--name", "same"}, 10_000)...), nil, noNodes},
	} {
		args := slices.Concat([]string{"exec"}, c.flags, []string{"--", binary}, c.command)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		status, _, stderr := runInProcess(args...)
		runtime.ReadMemStats(&after)
		megabytes := (after.TotalAlloc - before.TotalAlloc) >> 20
		if status != execcmd.ExitUsage || !strings.Contains(stderr, c.want) || megabytes > 50 {
			t.Errorf("%d arguments: status %d after %d MB, want %q in %.200q", len(args), status, megabytes, c.want, stderr)
		}
	}
}

func TestArgumentsBeyondTheirLimits(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("p", limits.NameBytes)
	for _, c := range []struct{ line, want string }{
		{"list" + strings.Repeat(" --json", 2500), "too many flags and arguments: got 2501, the limit is 2500\nTry: redlock list --help"},
		{"exec -" + strings.Repeat("v", 2500), "too many flags and arguments: got 2501"},
		{"list -- -" + strings.Repeat("v", 2500), "no nodes"},
		{"list --nodes " + strings.Repeat("unix:///missing,", 1001), "--nodes: too many addresses: 1001 (maximum 1000)"},
		{"chaos --tier " + strings.Repeat("moon,", 1001), "--tier: too many values: the limit is 1000"},
		{"list --nodes unix:///missing --node-timeout 2562047h", "no quorum"},
		{"list --nodes unix:///missing --node-timeout=-1s", "must be positive"},
		{"list --prefix " + longest + " --namespace " + longest, "no nodes"},
		{"list --prefix p" + longest, "the key prefix is too long: 65537 bytes (maximum 65536)"},
		{"list --namespace p" + longest, "the namespace is too long: 65537 bytes (maximum 65536)"},
		{"list --nodes unix:///missing?namespace=p" + longest, "the namespace is too long: 65537 bytes"},
	} {
		if _, _, stderr := runInProcess(strings.Fields(c.line)...); !strings.Contains(stderr, c.want) {
			t.Errorf("%.40s: want %q in %.200q", c.line, c.want, stderr)
		}
	}
}

// The reason must not be buried behind a copy of the name.
func TestErrorsDoNotRepeatAnOversizedName(t *testing.T) {
	const nodes = " --nodes unix:///missing "
	name := strings.Repeat("x", 70_000)
	for _, line := range []string{
		"exec" + nodes + "--name NAME true",
		"exec" + nodes + "--name a --name NAME true",
		"exec" + nodes + "--shared --name NAME --name y true",
		"exec" + nodes + "--permits 2 --name NAME true",
		"exec" + nodes + "--name NAME\x00 true",
		"inspect" + nodes + "NAME",
		"unlock" + nodes + "--force NAME",
	} {
		status, _, stderr := runInProcess(strings.Fields(strings.Replace(line, "NAME", name, 1))...)
		if status == 0 || len(stderr) > 300 {
			t.Errorf("%q: status %d, %d bytes of errors: %.200q", line, status, len(stderr), stderr)
		}
	}
}
