package process

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// CheckFaketime fails if redis-server exits under libfaketime. Otherwise the chaos suite would plan clock jumps for a
// server that cannot start.
func TestServerThatCrashesUnderFaketimeIsNoticed(t *testing.T) {
	if err := CheckFaketimeInstalled(); err != nil {
		t.Skip(err)
	}
	mustReplaceProgram(t, serverBinary, "exit 1")
	if err := CheckFaketime(); err == nil || !strings.Contains(err.Error(), "does not run under libfaketime") {
		t.Errorf("got error %v, want one that blames libfaketime", err)
	}
}

// Redis 8 crashes if libc is preloaded, so only a libfaketime that cannot ignore symbols gets that workaround.
func TestLibcIsPreloadedOnlyForOldFaketime(t *testing.T) {
	for script, want := range map[string][]string{
		"exit 0": {"LD_PRELOAD=faketime.so libc.so"},
		`[ "$FAKETIME_DEBUG_DLSYM" ] && printf '[FAKETIME_DEBUG_DLSYM] Cannot find symbol: %s\n' a b@GLIBC_2.2 >&2`: {
			"LD_PRELOAD=faketime.so", "FAKETIME_IGNORE_SYMBOLS=a,b@GLIBC_2.2", "FAKETIME_DISABLE_SHM=1",
		},
	} {
		mustReplaceProgram(t, "true", script)
		if got := preloadVariables("faketime.so", "libc.so"); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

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
