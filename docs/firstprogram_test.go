package docs_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The README's first program acquires its lock both on new nodes that have unrelated data, and on bootstrapped nodes of
// which one is down. On the new nodes, it first reports the quarantine.
func TestFirstProgram(t *testing.T) {
	t.Parallel()
	program := mustBuildProgram(t, readmeProgram(t))
	t.Run("new nodes", func(t *testing.T) {
		fleet := redlocktest.New(t, 3)
		for _, client := range fleet.Clients() {
			require.NoError(t, client.Set(t.Context(), "orders/42", "a record with the name of the lock", 0).Err())
		}
		run := startProgram(t, program, fleet.URLs())
		run.waitForOutput(t, "locks will become available in about 10s")
		// End the quarantine early. internal/test/acceptance shows in virtual time that it also ends by itself.
		operator := mustOpenLocker(t, fleet.URLs())
		require.NoError(t, errors.Join(operator.ForceBootstrap(t.Context()), operator.Close()))
		run.assertExitsWithOutput(t, "acquired the lock with fencing token")
	})
	t.Run("one node down", func(t *testing.T) {
		fleet := redlocktest.New(t, 3)
		operator := mustOpenLocker(t, fleet.URLs())
		require.NoError(t, errors.Join(operator.Bootstrap(t.Context()), operator.Close()))
		fleet.Node(0).Kill()
		startProgram(t, program, fleet.URLs()).assertExitsWithOutput(t, "acquired the lock with fencing token")
	})
}

// If its nodes are unreachable, the README's program prints the connection error when its Wait expires. The test
// shortens that wait.
func TestFirstProgramGivesUp(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	withShortWait := mustReplaceOnce(t, readmeProgram(t), "redlock.Wait(time.Minute)", "redlock.Wait(2*time.Second)")
	missingSocket := "unix://" + filepath.Join(shortdir.New(t), "sock")
	urls := []string{missingSocket + "1", missingSocket + "2", missingSocket + "3"}
	startProgram(t, mustBuildProgram(t, withShortWait), urls).assertExitsWithOutput(t, "no such file")
}

const readmeAddresses = `[]string{"redis://localhost:7001", "redis://localhost:7002", "redis://localhost:7003"}`

// readmeProgram returns the README's first Go code block, changed to take the addresses as arguments so that no test
// reaches a server that happens to run on one of the README's ports.
func readmeProgram(t *testing.T) string {
	code := mustParsePages(t)["README.md"].blocks
	source := code[slices.IndexFunc(code, func(b codeBlock) bool { return b.lang == "go" })].text
	source = mustReplaceOnce(t, source, "import (", "import (\n\t\"os\"")
	return mustReplaceOnce(t, source, readmeAddresses, "os.Args[1:]")
}

func mustReplaceOnce(t *testing.T, source, old, replacement string) string {
	t.Helper()
	if !strings.Contains(source, old) {
		t.Fatalf("the program has no %s", old)
	}
	return strings.Replace(source, old, replacement, 1)
}

func mustOpenLocker(t *testing.T, urls []string) *redlock.Locker {
	operator, err := redlock.Open(urls, redlock.WithNodeTimeout(3*time.Second))
	require.NoError(t, err)
	return operator
}

// mustBuildProgram returns the path of an executable with this source. An overlay puts the source at the same path in
// every run, so that go run finds the linked program in the build cache.
func mustBuildProgram(t *testing.T, source string) string {
	const packageDir = "./docs/firstprogram"
	dir := t.TempDir()
	sourceFile := filepath.Join(dir, "main.go")
	require.NoError(t, os.WriteFile(sourceFile, []byte(source), 0o600))
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {packageDir + "/main.go": sourceFile}})
	require.NoError(t, err)
	overlayFile := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(overlayFile, overlay, 0o600))
	program := filepath.Join(dir, "program.exe")
	if out, err := exec.Command("go", "run", "-overlay", overlayFile, "-exec", "cp", packageDir, program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// programRun is a program that has been started.
type programRun struct {
	cmd *exec.Cmd
	// outputFile receives both standard output and standard error.
	outputFile string
}

// startProgram runs an executable against the nodes at urls. The process is killed when the test ends.
func startProgram(t *testing.T, program string, urls []string) programRun {
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	defer output.Close()
	cmd := exec.CommandContext(t.Context(), program, urls...)
	cmd.Stdout = output
	cmd.Stderr = output
	require.NoError(t, cmd.Start())
	return programRun{cmd: cmd, outputFile: output.Name()}
}

// waitForOutput waits until the program's output contains text.
func (r programRun) waitForOutput(t *testing.T, text string) {
	t.Helper()
	require.EventuallyNoError(t, time.Minute, func() error {
		if output := mustReadFile(t, r.outputFile); !strings.Contains(output, text) {
			return fmt.Errorf("the output does not contain %q:\n%s", text, output)
		}
		return nil
	})
}

// assertExitsWithOutput waits for the program to exit and checks that its output contains text.
func (r programRun) assertExitsWithOutput(t *testing.T, text string) {
	t.Helper()
	_ = r.cmd.Wait() // Without usable nodes the program is meant to fail.
	if output := mustReadFile(t, r.outputFile); !strings.Contains(output, text) {
		t.Errorf("the output does not contain %q:\n%s", text, output)
	}
}
