package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unicode"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Neither the content nor the file name of a plan or a history can send control characters to the terminal.
func TestChaosPrintsNoControlCharacters(t *testing.T) {
	t.Parallel()
	const raw, escaped = "\x1b[2J\u009b", `\u001b[2J\u009b\r`
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name+"\u009b") // Every OS allows this control character in file names.
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		return path
	}
	plan := clitest.ReadFile(filepath.Join("testdata", "sim.plan"))
	history := strings.ReplaceAll(`{"version":1,"plan":"work X","lock":"X"}`+"\n"+`{"kind":"X","name":"X"}`+"\n", "X", escaped)
	report := filepath.Join(dir, "report\u009b")
	for _, args := range [][]string{
		{"recheck", write("history", history)},
		{"recheck", write("noise", raw)},
		{"replay", write("good", plan), "--report", report},
		{"replay", write("tier", plan+"tier "+raw), "--report", report},
		{"replay", write("fault", plan+"fault 1s node 1 flush "+raw), "--report", report},
	} {
		process := mustStart(t, exec.Command(binary, append([]string{"chaos"}, args...)...))
		_ = process.Wait() // Only the output matters.
		printed := clitest.ReadFile(process.stdoutFile) + clitest.ReadFile(process.stderrFile)
		if printed == "" || strings.ContainsFunc(printed, func(r rune) bool { return r != '\n' && unicode.IsControl(r) }) {
			t.Errorf("%q prints %q", args, printed)
		}
	}
}
