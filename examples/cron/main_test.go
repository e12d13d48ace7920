package main

import (
	"testing"

	"github.com/quorumlock/redlock/examples/internal/stage"
)

// Five attempts produce four reports, one per scheduled run. Only the run whose host crashed is attempted twice.
func TestCron(t *testing.T) {
	if err := stage.Run(schema, scenario); err != nil {
		t.Error(err)
	}
}
