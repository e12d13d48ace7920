package docs_test

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The program of the README locks on a new node with other data, and on one that votes.
func TestFirstProgram(t *testing.T) {
	t.Parallel()
	program := buildProgram(t, firstProgram(t))
	t.Run("new node", func(t *testing.T) {
		single := redlocktest.New(t, 1)
		require.NoError(t, single.Clients()[0].Set(t.Context(), "cache:1", "a", 0).Err())
		run := startProgram(t, program, single.Node(0).Addr())
		run.awaitOutput(t, "locks will become available in about 10s")
		// The operator ends the wait. That it also ends by itself is shown in virtual time, in internal/test/acceptance.
		operator := openOperator(t, single.URLs())
		require.NoError(t, errors.Join(operator.ForceBootstrap(t.Context()), operator.Close()))
		run.wantAtItsEnd(t, "acquired the lock with fencing token")
	})
	t.Run("node that votes", func(t *testing.T) {
		single := redlocktest.New(t, 1)
		operator := openOperator(t, single.URLs())
		require.NoError(t, errors.Join(operator.Bootstrap(t.Context()), operator.Close()))
		startProgram(t, program, single.Node(0).Addr()).wantAtItsEnd(t, "acquired the lock with fencing token")
	})
}

// With a node that it cannot reach, the program retries until its Wait is over, so the test shortens that.
func TestFirstProgramGivesUp(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	impatient := replaceOnce(t, firstProgram(t), "redlock.Wait(time.Minute)", "redlock.Wait(2*time.Second)")
	missingSocket := filepath.Join(t.TempDir(), "sock")
	startProgram(t, buildProgram(t, impatient), missingSocket).wantAtItsEnd(t, "no such file")
}

// firstProgram returns the first block of Go in the README. It takes its address as an argument, so that no test reaches
// a server that happens to run on the default port.
func firstProgram(t *testing.T) string {
	code := pages(t)["README.md"].blocks
	source := code[slices.IndexFunc(code, func(b block) bool { return b.lang == "go" })].text
	source = replaceOnce(t, source, "import (", "import (\n\t\"os\"")
	return replaceOnce(t, source, `"localhost:6379"`, "os.Args[1]")
}

func replaceOnce(t *testing.T, source, old, replacement string) string {
	t.Helper()
	if !strings.Contains(source, old) {
		t.Fatalf("the program has no %s", old)
	}
	return strings.Replace(source, old, replacement, 1)
}

func openOperator(t *testing.T, urls []string) *redlock.Locker {
	operator, err := redlock.Open(urls, redlock.WithNodeTimeout(3*time.Second))
	require.NoError(t, err)
	return operator
}

// buildProgram returns the path of an executable with this source. An overlay puts the source at the same path in
// every run, so that go run finds the linked program in the build cache.
func buildProgram(t *testing.T, source string) string {
	const folder = "./docs/firstprogram"
	dir := t.TempDir()
	sourceFile := filepath.Join(dir, "main.go")
	require.NoError(t, os.WriteFile(sourceFile, []byte(source), 0o600))
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {folder + "/main.go": sourceFile}})
	require.NoError(t, err)
	overlayFile := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(overlayFile, overlay, 0o600))
	program := filepath.Join(dir, "program.exe")
	if out, err := exec.Command("go", "run", "-overlay", overlayFile, "-exec", "cp", folder, program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// programRun is a program that has been started.
type programRun struct {
	cmd *exec.Cmd
	// outputFile gets its standard output and its standard error.
	outputFile string
}

// startProgram starts an executable on the node at address. It is killed when the test ends.
func startProgram(t *testing.T, program, address string) programRun {
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	defer output.Close()
	cmd := exec.CommandContext(t.Context(), program, address)
	cmd.Stdout = output
	cmd.Stderr = output
	require.NoError(t, cmd.Start())
	return programRun{cmd: cmd, outputFile: output.Name()}
}

// awaitOutput waits until the program has written a text.
func (r programRun) awaitOutput(t *testing.T, text string) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !strings.Contains(read(t, r.outputFile), text) {
		if time.Now().After(deadline) {
			t.Fatalf("it does not say %q:\n%s", text, read(t, r.outputFile))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// wantAtItsEnd waits for the end of the program, whose output must then have a text.
func (r programRun) wantAtItsEnd(t *testing.T, text string) {
	t.Helper()
	_ = r.cmd.Wait() // Without usable nodes the program is meant to fail.
	if output := read(t, r.outputFile); !strings.Contains(output, text) {
		t.Errorf("it does not say %q:\n%s", text, output)
	}
}
