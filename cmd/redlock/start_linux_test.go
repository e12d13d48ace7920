package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The command contains the chaos suite, which starts a server to learn whether it runs under libfaketime. That must not
// happen while packages are initialised, or each redlock exec would pay for it.
func TestStartingTheCommandStartsNoServer(t *testing.T) {
	dir := t.TempDir()
	trace := filepath.Join(dir, "started")
	if err := os.WriteFile(filepath.Join(dir, "redis-server"), []byte("#!/bin/sh\n: >'"+trace+"'\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	command := exec.CommandContext(t.Context(), binary, "--version")
	command.Env = append(os.Environ(), "PATH="+dir)
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if _, err := os.Stat(trace); err == nil {
		t.Error("redis-server was started")
	}
}
