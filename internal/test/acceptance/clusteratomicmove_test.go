package acceptance_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlocktest"
)

// moveAtomically moves a hash slot by replication, as Redis 8.4 and Valkey 9 can, and waits until all servers know.
// On an older server it skips the test, or fails it if REDLOCK_TEST_REQUIRE contains "atomicmoves".
func (t *clusterBed) moveAtomically(slot int, from, to *redlocktest.ClusterServer) {
	t.Helper()
	isUnknown := func(err error) bool { return redis.HasErrorPrefix(err, "unknown subcommand") }
	err := to.Client().Do(t.ctx(), "CLUSTER", "MIGRATION", "IMPORT", slot, slot).Err()
	if isUnknown(err) {
		// On Valkey the source logs in to the target as its masteruser, who may only replicate in a test cluster.
		t.do(from.Node, "CONFIG", "SET", "masteruser", "", "masterauth", "")
		err = from.Client().Do(t.ctx(), "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", to.ID()).Err()
	}
	if isUnknown(err) && !strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "atomicmoves") {
		t.Skip("this server moves hash slots only key by key: run .ci/run newest")
	}
	t.ok(err)
	for _, s := range t.servers {
		t.await("the hash slot has moved", func() bool {
			return slices.ContainsFunc(s.Client().ClusterSlots(t.ctx()).Val(), func(r redis.ClusterSlot) bool {
				return r.Start <= slot && slot <= r.End && r.Nodes[0].ID == to.ID()
			})
		})
	}
}

// A master that has imported a hash slot and then gives one away looks much as if it had been a replica.
func TestClusterAtomicMoveOfOtherHashSlotsCostsNoVote(tt *testing.T) {
	t := newClusterBed(tt, 3)
	t.moveAtomically(100, t.servers[0], t.servers[1])
	t.moveAtomically(101, t.servers[0], t.servers[2])
	l := t.bootstrap(t.open("", long))
	held := t.try(l, "held")

	t.moveAtomically(7000, t.servers[1], t.servers[0])
	t.moveAtomically(12000, t.servers[2], t.servers[0])
	// A quarantine would last as long as the TTL.
	t.try(l, "new")
	t.ok(held.Extend(t.ctx()))
}

// The keys of the voter arrive whole, but the guard cannot know that.
func TestClusterVoterFollowsAnAtomicMove(tt *testing.T) {
	t := newClusterBed(tt, 3)
	l := t.bootstrap(t.open("", 5*time.Second))
	held := t.lock(l, "held")

	t.moveAtomically(voterSlots[0], t.servers[0], t.servers[1])
	t.awaitVote(t.servers[1], 0)
	t.check(t.epochOn(t.servers[1], 0).Quarantine > 0, "the voter has had no quarantine")
	t.ok(held.Err())
	t.unlock(held)
	next := t.lock(l, "held")
	t.check(next.Token() > held.Token(), "token %d after %d", next.Token(), held.Token())
}
