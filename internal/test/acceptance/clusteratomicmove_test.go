package acceptance_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// moveAtomically moves a hash slot by replication, as Redis 8.4 and Valkey 9 can, and waits until all servers know.
// On an older server it skips the test, or fails it if REDLOCK_TEST_REQUIRE contains "atomicmoves".
func (t *clusterFixture) moveAtomically(slot int, from, to *redlocktest.ClusterServer) {
	t.Helper()
	isUnknown := func(err error) bool { return redis.HasErrorPrefix(err, "unknown subcommand") }
	err := to.Client().Do(t.ctx(), "CLUSTER", "MIGRATION", "IMPORT", slot, slot).Err()
	if isUnknown(err) {
		// On Valkey the source authenticates to the target as its masteruser, which in a test cluster may only
		// replicate.
		t.runCommand(from.Node, "CONFIG", "SET", "masteruser", "", "masterauth", "")
		err = from.Client().Do(t.ctx(), "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", to.ID()).Err()
	}
	if isUnknown(err) && !strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "atomicmoves") {
		t.Skip("this server moves hash slots only key by key: run .ci/run newest")
	}
	require.NoError(t, err)
	for _, s := range t.servers {
		require.Eventually(t, clusterTimeout, "the hash slot has moved", func() bool {
			return slices.ContainsFunc(s.Client().ClusterSlots(t.ctx()).Val(), func(r redis.ClusterSlot) bool {
				return r.Start <= slot && slot <= r.End && r.Nodes[0].ID == to.ID()
			})
		})
	}
}

// A master that imports one hash slot and then exports another resembles a former replica. Its voter has lost nothing,
// and must not be quarantined.
func TestClusterAtomicMoveOfOtherHashSlotsCostsNoVote(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	t.moveAtomically(100, t.servers[0], t.servers[1])
	t.moveAtomically(101, t.servers[0], t.servers[2])
	locker := t.mustBootstrap(t.openWithQuery("", minuteTTL))
	held := t.mustTryAcquire(locker, "held")

	t.moveAtomically(7000, t.servers[1], t.servers[0])
	t.moveAtomically(12000, t.servers[2], t.servers[0])
	// A quarantine would last as long as the TTL.
	t.mustTryAcquire(locker, "new")
	require.NoError(t, held.Extend(t.ctx()))
}

// An atomic move preserves the voter's keys, but the restart guard cannot know that. The voter is quarantined on its
// new master, and the held lock survives.
func TestClusterVoterFollowsAnAtomicMove(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	locker := t.mustBootstrap(t.openWithQuery("", 5*time.Second))
	held := t.mustAcquire(locker, "held")

	t.moveAtomically(voterSlots[0], t.servers[0], t.servers[1])
	t.waitForVoter(t.servers[1], 0)
	t.assertTrue(t.epochOn(t.servers[1], 0).Quarantine > 0, "the voter has had no quarantine")
	require.NoError(t, held.Err())
	t.mustUnlock(held)
	next := t.mustAcquire(locker, "held")
	t.assertTrue(next.Token() > held.Token(), "token %d after %d", next.Token(), held.Token())
}
