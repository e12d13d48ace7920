package main

import (
	"testing"

	"github.com/quorumlock/redlock/examples/internal/stage"
)

// The example's scenario must reject the deposed leader's write.
func TestLeader(t *testing.T) {
	if err := stage.Run(schema, scenario); err != nil {
		t.Error(err)
	}
}
