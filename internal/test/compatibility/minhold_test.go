package compatibility_test

// A lock that is released before its MinHold has passed leaves a placeholder value. This tree adds a long-lived
// placeholder to the node's list of long locks (locks above the MaxTTL), which no release up to 348839bf does.

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

const dailyJob = "daily"

// Only a client of the release is running, so it must copy the placeholder to each restarted node.
func testReleaseCopiesMinHold(t *testing.T, f fixture) {
	old, current := f.leaveOneDayMinHold(t)
	current.kill()
	for _, server := range f.servers {
		restartEmptyAndWaitForVote(t, server)
	}
	old.requireRefused(exclusive, dailyJob)
}

// The earliest releases do not copy long locks. They must neither end the MinHold nor quarantine the node for a day.
func testRestartDuringMinHold(t *testing.T, f fixture) {
	old, current := f.leaveOneDayMinHold(t)
	restartEmptyAndWaitForVote(t, f.servers[0])
	old.requireRefused(exclusive, dailyJob)
	current.requireRefused(exclusive, dailyJob)
}

// leaveOneDayMinHold starts an old and a current client. The current client locks dailyJob with a MinHold of one day
// and unlocks it, which leaves a placeholder on every node.
func (f fixture) leaveOneDayMinHold(t *testing.T) (old, current *process) {
	t.Helper()
	old = f.startOldHolder(t, exclusive)
	current = thisTree.start(t, Settings{URLs: f.urls})
	grant := current.mustLock(minHold(24*time.Hour), dailyJob)
	for _, server := range f.servers {
		require.Eventually(t, hangTimeout, "the node has the lock", func() bool {
			return server.Client().Get(t.Context(), findKey(t, server, dailyJob)).Val() == grant.Value
		})
	}
	current.mustUnlock(dailyJob)
	f.waitForLongLockLists(t, len(f.servers))
	return old, current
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
