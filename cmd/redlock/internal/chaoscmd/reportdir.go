package chaoscmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/quorumlock/redlock/chaos/report"
)

// removeCIResults removes the files that a CI system would publish as the result of this run, if the run were killed
// before it replaced them.
func removeCIResults(reportDir string) {
	if reportDir == "" {
		return // No report can be written there, and the files in the working directory are not ours.
	}
	for _, name := range []string{report.JUnit, report.Markdown} {
		_ = os.Remove(filepath.Join(reportDir, name)) // prepareReportDir reports an unusable directory.
	}
}

// prepareReportDir creates the directory, and checks that the report can be written there. A run can take hours, so it
// must not start if its results would be lost. The report of an earlier run is left unchanged.
func prepareReportDir(dir string) error {
	if dir == "" {
		return errors.New("the name of the directory is empty")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, name := range []string{report.HTML, report.JSON, report.Markdown, report.JUnit} {
		file, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
		if err == nil {
			err = file.Close()
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return checkNewFile(dir)
}

// checkNewFile checks that a file can be created in dir. It also writes to the file, which fails on a full disk.
func checkNewFile(dir string) error {
	file, err := os.CreateTemp(dir, "write-test-")
	if err != nil {
		return err
	}
	_, err = file.WriteString("\n")
	return errors.Join(err, file.Close(), os.Remove(file.Name()))
}
