package chaoscmd

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestUnusableReportDirectoryPreventsTheRun(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	require.NoError(t, os.Mkdir(filepath.Join(dir, report.JSON), 0o755))

	for _, reportDir := range []string{"", file, filepath.Join(file, "report"), dir} {
		var stderr strings.Builder
		streams := cli.Streams{Stdout: io.Discard, Stderr: &stderr}
		status := runSession(streams, reportDir, "", func(*session) { t.Errorf("%q: the suite ran", reportDir) })
		if status != cli.ExitNoResult || !strings.Contains(stderr.String(), "--report") {
			t.Errorf("%q: got exit status %d and %q", reportDir, status, &stderr)
		}
	}
}

func TestCheckingTheReportDirectoryChangesNoFile(t *testing.T) {
	dir := t.TempDir()
	page := filepath.Join(dir, report.HTML)
	require.NoError(t, os.WriteFile(page, []byte("an earlier report"), 0o644))
	require.NoError(t, prepareReportDir(dir))
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	if len(files) != 1 || clitest.ReadFile(page) != "an earlier report" {
		t.Errorf("the directory contains %v, and the report is %q", files, clitest.ReadFile(page))
	}
}
