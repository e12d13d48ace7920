package main

import (
	"errors"
	"testing"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Nodes that answered the Locker, and fail before their epochs are read, do not confirm the list.
func TestListLengthMustBeConfirmedByAMajority(t *testing.T) {
	fleet := redlocktest.New(t, 3)
	flags := fleetFlags{Nodes: fleet.URLs(), NodeTimeout: slowTimeout}
	fleet.Node(0).Kill()
	must(t, flags.refusal(nil))
	fleet.Node(1).Kill()
	if err := flags.refusal(nil); !errors.Is(err, redlock.ErrNoQuorum) {
		t.Errorf("with two of three nodes down: %v, want ErrNoQuorum", err)
	}
}
