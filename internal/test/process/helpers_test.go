package process

import (
	"os"
	"path/filepath"
	"testing"
)

// mustReplaceProgram puts a shell script first on the PATH until the test ends.
func mustReplaceProgram(t *testing.T, name, script string) {
	t.Helper()
	if !Supported {
		t.Skip(ErrUnsupported)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
}
