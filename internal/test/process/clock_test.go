package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Without this check the chaos suite would plan jumps of the clock for a server that cannot start.
func TestServerThatCrashesUnderFaketimeIsNoticed(t *testing.T) {
	if _, err := findPreloadLibraries(); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, serverBinary), []byte("#!/bin/sh\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	if err := CheckFaketime(); err == nil || !strings.Contains(err.Error(), "does not run under libfaketime") {
		t.Errorf("got %v", err)
	}
}
