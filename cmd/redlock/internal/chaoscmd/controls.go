package chaoscmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/controls"
	"github.com/quorumlock/redlock/chaos/ladder"
	"github.com/quorumlock/redlock/redlocktest"
)

// runOnKnownFlawedLocks runs the suite on locks with known flaws, to prove that it detects them. There are two kinds.
// The "ladder" is a series of simpler lock algorithms. A "negative control" is this library with one line changed.
func (s *session) runOnKnownFlawedLocks() {
	if !redlocktest.HasServer() {
		s.addCouldNotRun("flawed lock designs and negative controls", errors.New("no redis-server on PATH"))
		return
	}
	s.runOnSimplerAlgorithms()
	if err := s.runOnMutatedLibrary(); err != nil {
		s.addCouldNotRun("negative controls", err)
	}
}

func (s *session) runOnSimplerAlgorithms() {
	rungs, err := ladder.Run(s.ctx)
	if err != nil {
		s.addCouldNotRun("ladder", err)
	}
	s.report.Ladder = rungs
	for _, rung := range rungs {
		fmt.Fprintf(s.stdout, "ladder     %-44s flaw detected: %v\n", rung.Name, rung.Found)
	}
}

func (s *session) runOnMutatedLibrary() error {
	root, err := findModuleRoot()
	if err != nil {
		return err
	}
	results, err := controls.Run(s.ctx, root)
	if err != nil {
		return err
	}
	s.report.Controls = results
	for _, control := range results {
		fmt.Fprintf(s.stdout, "control    %-28s detected: %v (%v)\n",
			control.Name, control.Caught, control.Directed.Took.Round(time.Millisecond))
	}
	return nil
}

// findModuleRoot returns the directory with this module's source, searching from the working directory upwards.
func findModuleRoot() (string, error) {
	errNotFound := errors.New("cannot find the redlock source: " +
		"run \"go run ./cmd/redlock chaos --controls\" in a clone of the repository")
	dir, err := os.Getwd()
	if err != nil {
		return "", errNotFound
	}
	for {
		goMod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(goMod), "module github.com/quorumlock/redlock\n") {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errNotFound
		}
		dir = filepath.Dir(dir)
	}
}
