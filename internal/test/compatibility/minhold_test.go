package compatibility_test

// A lock that is released before its MinHold has passed leaves a placeholder value. Long-lived placeholders are listed.

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

const dailyJob = "daily"

// The release may perform any of the catch-ups, so this tree must copy the placeholder independently of them.
func testRollingRestartDuringMinHold(t *testing.T, f fixture) {
	old := f.startOldHolder(t, exclusive)
	current := thisTree.start(t, Settings{URLs: f.urls})
	f.leaveOneDayMinHold(t, current)
	for _, server := range f.servers {
		restartEmptyAndWaitForVote(t, server)
	}
	old.requireRefused(exclusive, dailyJob)
	current.requireRefused(exclusive, dailyJob)
}

// One node is down and another restarts. Only the release is running, and it must not wait for the MinHold to end.
func testReleaseIsNotBlockedByMinHold(t *testing.T, f fixture) {
	old := f.startOldHolder(t, exclusive)
	current := thisTree.start(t, Settings{URLs: f.urls})
	f.leaveOneDayMinHold(t, current)
	current.kill()
	f.servers[0].Kill()
	require.NoError(t, f.servers[1].RestartEmpty())
	old.mustLock(exclusive, "other")
}

func testStoredMinHold(t *testing.T, f fixture) {
	old := f.startOldHolder(t, exclusive)
	f.leaveOneDayMinHold(t, old)
	old.kill()
	current := thisTree.start(t, Settings{URLs: f.urls})
	for _, server := range f.servers[:2] {
		restartEmptyAndWaitForVote(t, server)
	}
	current.requireRefused(exclusive, dailyJob)
}

// leaveOneDayMinHold makes a client lock dailyJob with a MinHold of one day and unlock it. It waits until every node
// lists the placeholder.
func (f fixture) leaveOneDayMinHold(t *testing.T, client *process) {
	t.Helper()
	grant := client.mustLock(minHold(24*time.Hour), dailyJob)
	for _, server := range f.servers {
		require.Eventually(t, hangTimeout, "the node has the lock", func() bool {
			return server.Client().Get(t.Context(), findKey(t, server, dailyJob)).Val() == grant.Value
		})
	}
	client.mustUnlock(dailyJob)
	for _, server := range f.servers {
		require.Eventually(t, hangTimeout, "the node lists the placeholder", func() bool { return findKey(t, server, keyspace.Placeholders) != "" })
	}
}

func restartEmptyAndWaitForVote(t *testing.T, server *redlocktest.Node) {
	t.Helper()
	require.NoError(t, server.RestartEmpty())
	require.Eventually(t, hangTimeout, "the restarted node votes", func() bool {
		stored := server.Client().Get(t.Context(), findKey(t, server, keyspace.Epoch)).Val()
		epoch, _ := protocol.ParseEpoch(stored)
		return epoch.CaughtUp
	})
}
