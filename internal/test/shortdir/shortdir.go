// Package shortdir creates temporary directories for Unix sockets, and for paths that a test inserts into a URL or a
// shell command. The path of t.TempDir can exceed the limit of about 100 bytes for a socket, or contain spaces.
package shortdir

import (
	"os"
	"regexp"
	"runtime"
	"testing"
)

// shortAndPlain matches a path that needs no quoting, and leaves about 25 bytes for the name of a socket.
var shortAndPlain = regexp.MustCompile(`^/[\w./-]{1,50}$`)

// New returns an empty directory, which is removed when the test ends. It is in os.TempDir if that path is suitable,
// and otherwise in /tmp.
func New(t testing.TB) string {
	t.Helper()
	parent := os.TempDir()
	if runtime.GOOS != "windows" && !shortAndPlain.MatchString(parent) {
		parent = "/tmp"
	}
	dir, err := os.MkdirTemp(parent, "redlock-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
