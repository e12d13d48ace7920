package compatibility_test

// This tree puts the placeholder of a long MinHold on the list of long locks, which no release up to 348839bf does.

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
func testReleaseCopiesMinHold(t *testing.T, b bed) {
	old, current := b.leaveMinHoldOfADay(t)
	current.kill()
	for _, server := range b.servers {
		restartEmptyAndAwaitVote(t, server)
	}
	old.wantRefused(exclusive, dailyJob)
}

// The earliest releases do not copy long locks. They must neither end the MinHold nor quarantine the node for a day.
func testRestartDuringMinHold(t *testing.T, b bed) {
	old, current := b.leaveMinHoldOfADay(t)
	restartEmptyAndAwaitVote(t, b.servers[0])
	old.wantRefused(exclusive, dailyJob)
	current.wantRefused(exclusive, dailyJob)
}

// leaveMinHoldOfADay starts a client of the release and one of this tree, which leaves a MinHold on all nodes.
func (b bed) leaveMinHoldOfADay(t *testing.T) (old, current *process) {
	t.Helper()
	old = b.startAndLock(t, exclusive)
	current = thisTree.start(t, Settings{URLs: b.urls})
	grant := current.take(minHold(24*time.Hour), dailyJob)
	for _, server := range b.servers {
		await(t, "the node has the lock", func() bool {
			return server.Client().Get(t.Context(), findKey(t, server, dailyJob)).Val() == grant.Value
		})
	}
	current.unlock(dailyJob)
	b.awaitListsOfLongLocks(t, len(b.servers))
	return old, current
}

func restartEmptyAndAwaitVote(t *testing.T, server *redlocktest.Node) {
	t.Helper()
	require.NoError(t, server.RestartEmpty())
	await(t, "the restarted node votes", func() bool {
		stored := server.Client().Get(t.Context(), findKey(t, server, keyspace.Epoch)).Val()
		epoch, _ := protocol.ParseEpoch(stored)
		return epoch.CaughtUp
	})
}
