package compatibility_test

// In these checks a release writes a record and dies. This tree must then act as only that record can tell it to.

import (
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// startAndLock lets a client of the release prepare the nodes, and take the lock "held".
func (b bed) startAndLock(t *testing.T, k kind) *process {
	old := b.old.start(t, Settings{URLs: b.urls})
	call[Nothing](old, "Bootstrap", Nothing{})
	old.take(k, "held")
	return old
}

// findKey returns the key of a server that ends as given, in whatever namespace or hash slot, or "".
func findKey(t *testing.T, server *redlocktest.Node, suffix string) string {
	t.Helper()
	keys, err := server.Client().Keys(t.Context(), "*"+suffix).Result()
	require.NoError(t, err)
	if len(keys) == 0 {
		return ""
	}
	return keys[0]
}

// readRecord returns the fields of one of the library's records.
func readRecord(t *testing.T, server *redlocktest.Node, suffix string) []string {
	t.Helper()
	return strings.Split(server.Client().Get(t.Context(), findKey(t, server, suffix)).Val(), "|")
}

func parseMillis(t *testing.T, field string) time.Duration {
	t.Helper()
	millis, err := strconv.ParseInt(field, 10, 64)
	require.NoError(t, err)
	return time.Duration(millis) * time.Millisecond
}

// One node has missed a release, and another restarts empty. Only the tombstone on the third stops the copy.
func testStoredTombstones(t *testing.T, b bed) {
	old := b.startAndLock(t, lease(time.Hour))
	b.awaitListsOfLongLocks(t, len(b.servers))
	outdated := b.servers[0]
	require.NoError(t, outdated.Client().Do(t.Context(), "ACL", "SETUSER", "default", "-eval", "-evalsha").Err())
	old.unlock("held")
	old.kill()
	require.NoError(t, outdated.Client().Do(t.Context(), "ACL", "SETUSER", "default", "+eval", "+evalsha").Err())
	if findKey(t, outdated, "held") == "" {
		t.Fatal("the node has not missed the release")
	}

	require.NoError(t, b.servers[1].RestartEmpty())
	openThisTree(t, b.urls)
	await(t, "the release is finished", func() bool { return findKey(t, outdated, "held") == "" })
}

// A client that counted anew would be content with the last replica.
func testStoredReplicaCount(t *testing.T, b bed) {
	b.startAndLock(t, exclusive).kill()
	for _, replica := range b.replicas[1:] {
		replica.Kill()
	}
	b.awaitReplicas(t, 1)

	current := thisTree.start(t, Settings{URLs: b.urls})
	err := current.client.Call("Client.Exclusive", exclusive.request("other", false), &Grant{})
	if err == nil || !strings.Contains(err.Error(), nodeerror.ErrReplicaMissing.Error()) {
		t.Errorf("want an error about missing replicas, got %v", err)
	}
}

// All replicas connect anew while no client runs. A client that began a new follow record would not notice.
func testStoredFollowRecord(t *testing.T, b bed) {
	b.startAndLock(t, exclusive).kill()
	epochs := b.epochs(t)
	require.NoError(t, b.servers[0].Client().ClientKillByFilter(t.Context(), "TYPE", "replica").Err())
	time.Sleep(protocol.ReplicaLag)
	b.awaitReplicas(t, len(b.replicas))

	thisTree.start(t, Settings{URLs: b.urls}).take(exclusive, "other")
	if maps.Equal(epochs, b.epochs(t)) {
		t.Error("the break has caused no quarantine")
	}
}

// A catch-up backdates the admission by the lag that a roll call has saved (R18). So the end of the quarantine in the
// epoch shows whose roll call has counted: one of this tree would come later.
func testStoredRollCall(t *testing.T, b bed) {
	const (
		fieldsWithProof = 4
		admittedField   = 3
		quarantineField = 4
		floorField      = 5
	)
	voter := b.servers[0]
	endOfQuarantine := func() time.Duration {
		epoch := readRecord(t, voter, keyspace.Epoch)
		return parseMillis(t, epoch[admittedField]) + parseMillis(t, epoch[quarantineField])
	}
	old := b.startAndLock(t, exclusive)
	require.NoError(t, voter.Client().FlushAll(t.Context()).Err())
	await(t, "the release has called the roll", func() bool { return len(readRecord(t, voter, keyspace.Owner)) == fieldsWithProof })
	old.kill()
	provenEnd := endOfQuarantine()

	openThisTree(t, b.urls)
	await(t, "the voter has caught up", func() bool { return readRecord(t, voter, keyspace.Epoch)[floorField] != "" })
	if delay := endOfQuarantine() - provenEnd; delay != 0 {
		t.Errorf("the quarantine has ended %v after the time that the release has proven", delay)
	}
}
