// Package compatibility tests this tree against real clients of released commits, which it builds from the git
// history. Clients of the previous release must be able to share nodes with this tree, and this tree must read each of
// the three formats in which releases have stored data. The tests use real servers and default options:
//
//	REDLOCK_TEST_LONG=1 go test ./internal/test/compatibility
//
// Package maintenance runs the previous release alongside this tree while servers restart and fail over. .ci/api
// compares the Go API with the previous release.
package compatibility

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Release is the hash of a released commit, on which applications may depend.
type Release string

// Previous is the latest release. It is the only one whose clients may run alongside this tree.
const Previous Release = "b57d51e3"

// BuildTest copies test files from the current directory into the release's source tree, and compiles them there as a
// separate package with the release's dependencies. It returns the path of the test binary.
//
// If the clone lacks the commit, BuildTest skips the test, or fails it if REDLOCK_TEST_REQUIRE contains "history".
func (r Release) BuildTest(t *testing.T, files ...string) (program string) {
	t.Helper()
	dir := filepath.Join(r.extract(t), "guest")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	runIn(t, ".", "cp", slices.Concat(files, []string{dir})...)
	program = filepath.Join(dir, "program")
	// With -trimpath, the next run can use the build cache although its temporary directory differs.
	runIn(t, dir, "go", "test", "-c", "-vet=off", "-trimpath", "-buildvcs=false", "-o", program)
	return program
}

// extract writes the files of the release into a temporary directory.
func (r Release) extract(t *testing.T) (tree string) {
	t.Helper()
	const repository = "../../.." // All tests that build a release are in a subdirectory of internal/test.
	tree = t.TempDir()
	archive := filepath.Join(tree, "release.tar")
	git := exec.Command("git", "-c", "safe.directory=*", "-C", repository, "archive", "--output", archive, string(r))
	if output, err := git.CombinedOutput(); err != nil {
		reason := fmt.Sprintf("cannot get %s from this clone; fetch the whole history (git fetch --unshallow): %v: %s", r, err, output)
		if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "history") {
			t.Fatal(reason)
		}
		t.Skip(reason)
	}
	runIn(t, tree, "tar", "-xf", archive)
	return tree
}

func runIn(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	command := exec.Command(name, args...)
	command.Dir = dir
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, output)
	}
}
