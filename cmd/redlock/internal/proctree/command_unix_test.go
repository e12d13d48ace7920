//go:build unix

package proctree

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
)

func TestFindCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	for path, file := range map[string]struct {
		text string
		mode os.FileMode
	}{
		"job":          {"true\n", 0o755},
		"bin/job":      {"#! /bin/sh -e\n", 0o755},
		"plain/job":    {"#!/bin/sh\n", 0o644},
		"folder/job/x": {"", 0o755},
		"orphan/job":   {"#!/no/shell\n", 0o755},
		"denied/job":   {"#!plain/job\n", 0o755},
		"windows/job":  {"#!/bin/sh\r\n", 0o755},
	} {
		_ = os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, []byte(file.text), file.mode); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ searchPath, name, want string }{
		{"bin", "job", "bin/job"},
		{"none:plain:folder:orphan:denied:bin:.", "job", "bin/job"},
		{"none::bin", "job", "./job"},
		{"", "job", "./job"},
		{"bin", "./job", "./job"},
		{"none:folder", "job", "executable file not found in $PATH"},
		{"bin", "", "executable file not found in $PATH"},
		{"plain:orphan", "job", "plain/job: permission denied"},
		{"bin", "plain/job", "permission denied"},
		{"bin", "none/job", "no such file or directory"},
		{"bin", "orphan/job", `bad interpreter "/no/shell": no such file or directory`},
		{"bin", "denied/job", `bad interpreter "plain/job": permission denied`},
		{"bin", "windows/job", `bad interpreter "/bin/sh\r": no such file or directory: save the script with Unix line endings`},
	} {
		t.Setenv("PATH", c.searchPath)
		got, err := FindCommand(c.name)
		if err != nil {
			got = fmt.Sprint(err)
		}
		if got != c.want {
			t.Errorf("%q with PATH=%s: %s, want %s", c.name, c.searchPath, got, c.want)
		}
	}
	_ = os.Unsetenv("PATH")
	if got, err := FindCommand("sh"); got != "/bin/sh" {
		t.Errorf("sh without a PATH: %q, %v", got, err)
	}
}
