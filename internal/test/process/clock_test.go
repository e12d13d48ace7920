package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// CheckFaketime fails if redis-server exits under libfaketime. Otherwise the chaos suite would plan clock jumps for a
// server that cannot start.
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
		t.Errorf("got error %v, want one that blames libfaketime", err)
	}
}
