package main

import (
	"testing"

	"github.com/quorumlock/redlock/examples/internal/stage"
)

// Five runs begin, and four times have a report each: no two replicas began the same
// run, but for the one whose replica died.
func TestCron(t *testing.T) {
	if err := stage.Run(schema, play); err != nil {
		t.Error(err)
	}
}
