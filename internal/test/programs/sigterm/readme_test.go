//go:build unix

package sigterm_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
)

// mustBuildREADMEProgram returns the path of the executable. An overlay places its source in this module.
func mustBuildREADMEProgram(t *testing.T) string {
	dir := t.TempDir()
	sourceFile := filepath.Join(dir, "main.go")
	require.NoError(t, os.WriteFile(sourceFile, []byte(readmeProgram(t)), 0o600))
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {"testdata/readme/main.go": sourceFile}})
	require.NoError(t, err)
	overlayFile := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(overlayFile, overlay, 0o600))
	executable := filepath.Join(dir, "readme")
	build := exec.Command("go", "build", "-overlay", overlayFile, "-o", executable, "./testdata/readme")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return executable
}

// readmeProgram returns the README's first Go code block, changed to take the arguments and do the work of package work.
func readmeProgram(t *testing.T) string {
	readme, err := os.ReadFile("../../../../README.md")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(readme), "```go\n")
	source, _, _ := strings.Cut(rest, "```")
	for printed, replacement := range map[string]string{
		`import (`: `import ("os"; "github.com/quorumlock/redlock/internal/test/programs/sigterm/testdata/work"`,
		`[]string{"redis://localhost:7001", "redis://localhost:7002", "redis://localhost:7003"}`: `os.Args[2:]`,
		`"orders/42"`: `os.Args[1]`,
		`return nil`:  `work.Run(ctx); return nil`,
	} {
		require.Equal(t, "occurrences of "+printed, strings.Count(source, printed), 1)
		source = strings.Replace(source, printed, replacement, 1)
	}
	return source
}
