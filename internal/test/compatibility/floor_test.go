package compatibility_test

import (
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
)

// The floors are far ahead of the clocks and of every counter. All nodes then restart while only the release is running,
// so it starts their quarantines, which erases the floors in the epochs. Its next token must still exceed them.
func testReleaseRespectsKeptFloor(t *testing.T, f fixture) {
	settings := Settings{URLs: f.urls}
	current := thisTree.start(t, settings)
	mustCall[Nothing](current, "Bootstrap", Nothing{})
	floor := f.raiseTokenFloors(t)
	for _, server := range f.servers {
		require.Eventually(t, hangTimeout, "the floor is among the counters", func() bool {
			return server.Client().ZScore(t.Context(), keyspace.Counters, keyspace.FloorMember).Val() == float64(floor)
		})
	}
	current.kill()

	for _, server := range f.servers {
		require.NoError(t, server.Restart())
	}
	assertTokenIncreases(t, floor, f.old.start(t, settings).mustLock(exclusive, "name").Token)
}

// Formats 1 to 3 have the floor only in the epoch. All nodes restart before this tree first connects, so it must save
// the floor when it starts their quarantines.
func testStoredFloor(t *testing.T, f fixture) {
	settings := Settings{URLs: f.urls}
	old := f.old.start(t, settings)
	mustCall[Nothing](old, "Bootstrap", Nothing{})
	old.kill()
	floor := f.raiseTokenFloors(t)

	for _, server := range f.servers {
		require.NoError(t, server.Restart())
	}
	assertTokenIncreases(t, floor, thisTree.start(t, settings).mustLock(exclusive, "name").Token)
}
