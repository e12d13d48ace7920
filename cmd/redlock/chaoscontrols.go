package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/controls"
	"github.com/quorumlock/redlock/chaos/ladder"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/redlocktest"
)

// controls runs the locks that must be found wanting: the rungs of the ladder,
// and this library with a line changed.
func (s *chaosSession) controls() {
	if !redlocktest.HasServer() {
		s.fail("ladder and controls", errors.New("no redis-server on PATH"))
		return
	}
	var err error
	if s.report.Ladder, err = ladder.Run(s.ctx); err != nil {
		s.fail("ladder", err)
	}
	for _, r := range s.report.Ladder {
		fmt.Fprintf(s.stdout, "rung       %-44s flaw found %v\n", r.Name, r.Found)
	}
	root, err := moduleRoot()
	var results []report.Control
	if err == nil {
		results, err = controls.Run(s.ctx, root)
	}
	if err != nil {
		s.fail("negative controls", err)
		return
	}
	s.report.Controls = results
	for _, r := range results {
		fmt.Fprintf(s.stdout, "control    %-28s caught %v, in %v\n", r.Name, r.Caught, r.Directed.Took.Round(time.Millisecond))
	}
}

var errNoSource = errors.New("not in the source of this module: run it there, with: go run ./cmd/redlock chaos --controls")

// moduleRoot is the folder of this module's source, if the command runs in it.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(text), "module github.com/quorumlock/redlock\n") {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	return "", errNoSource
}
