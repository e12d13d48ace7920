package main

import (
	"path/filepath"
	"strings"
	"testing"
)

// Saved histories are judged as they are in package check.
func TestChaosRecheck(t *testing.T) {
	t.Parallel()
	all, err := filepath.Glob("../../chaos/testdata/histories/*.jsonl")
	if err != nil || len(all) < 10 {
		t.Fatalf("%d histories, %v", len(all), err)
	}
	for _, path := range all {
		code, out, errs := inside("chaos", "recheck", path)
		if good := strings.HasPrefix(filepath.Base(path), "good"); good != (code == exitOK) {
			t.Errorf("%s: status %d\n%s\n%s", path, code, out, errs)
		}
	}
}
